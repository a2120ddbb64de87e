// Every way to evaluate a compare gives the same result, for each target, operator and range.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { type Compare, CompareResult, CompareTarget } from "../../../src/protocol/proto/kv.ts";
import { allHold, allHoldAt } from "../../../src/state/apply/compare.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { command, compareOf, Machine } from "./support.ts";

const targets = ["version", "create", "mod", "value", "lease"] as const;
const operators = {
  equal: (a: number, b: number) => a === b,
  notEqual: (a: number, b: number) => a !== b,
  greater: (a: number, b: number) => a > b,
  less: (a: number, b: number) => a < b,
};

const a = { version: 1, create: 2, mod: 2, value: 4, lease: 0 };
const b = { version: 2, create: 3, mod: 4, value: 1, lease: 5 };
const missing = { version: 0, create: 0, mod: 0, value: undefined, lease: 0 };
const ranges = [
  { key: "a", end: "", found: [a] },
  { key: "b", end: "", found: [b] },
  { key: "c", end: "", found: [missing] },
  { key: "a", end: "b", found: [a] },
  { key: "a", end: "\0", found: [a, b] },
  { key: "c", end: "z", found: [missing] },
] as const;

function operandOf(kind: (typeof targets)[number], value: number): Compare["operand"] {
  if (kind === "value") return { kind, value: Buffer.from(`${value}`) };
  return kind === "lease" ? { kind, value: LeaseId(BigInt(value)) } : { kind, value };
}

const machine = new Machine();
machine.apply(
  command.grant(5n, 60),
  command.put("a", "4"),
  command.put("b"),
  command.put("b", "1", { lease: LeaseId(5n) }),
  command.put("c"),
  command.delete("c"),
);
const { store } = machine.applier;

function holdsInSteps(guard: Compare, keys: number): boolean {
  const task = allHoldAt(store, [guard], {
    revision: store.revision,
    step: { ...defaultReadBounds.step, keys },
  });
  for (let next = task.next(); ; next = task.next()) {
    if (next.done) return next.value;
  }
}

for (const target of targets) {
  test(`a compare of the ${target} must hold for every key, and ignores an operand of another kind`, () => {
    const unset = target === "value" ? -1 : 0;
    const operands = [
      ...[0, 1, 2, 3, 4, 5].map((number) => [operandOf(target, number), number] as const),
      ...targets.map((kind) => [kind === target ? undefined : operandOf(kind, 2), unset] as const),
    ];

    for (const operator of ["equal", "notEqual", "greater", "less"] as const) {
      for (const { key, end, found } of ranges) {
        for (const [operand, number] of operands) {
          const guard = compareOf(key, {
            target: CompareTarget[target],
            result: CompareResult[operator],
            operand,
            end,
          });
          const expected = found.every(
            ({ [target]: own }) => own !== undefined && operators[operator](own, number),
          );

          const results = {
            atOnce: allHold(store, [guard]),
            inShortSteps: holdsInSteps(guard, 1),
            inLongSteps: holdsInSteps(guard, 9),
          };
          assert.deepEqual(
            results,
            { atOnce: expected, inShortSteps: expected, inLongSteps: expected },
            `${[key, end, operator, operand?.kind, number]}`,
          );
        }
      }
    }
  });
}
