// Converts the operations of a run into calls on registers, one register for each key.

import { type Guard, markerKey, type Operation } from "../clients/operation.ts";
import { findOrderViolation, type StoreCall } from "./order.ts";
import { checkRegister, type RegisterCall } from "./registers.ts";
import { Violation } from "./violation.ts";

type Part = Pick<RegisterCall, "found" | "wrote">;
type PartsByKey = readonly (readonly [key: string, part: Part])[];

/**
 * @param revisionOf returns the revision of a write that was applied, acknowledged or not. Without
 * it, each key is searched separately.
 * @throws {Violation} when the history of some key, or of all of them together, is not
 * linearizable.
 */
export function checkRegisters(
  operations: readonly Operation[],
  keys: readonly string[],
  revisionOf?: (op: Operation) => number | undefined,
): void {
  const storeCalls: StoreCall[] = [];
  const counted: [Operation, PartsByKey][] = [];
  for (const op of operations) {
    if (op.state === "failed" || op.state === "open") continue;
    const parts = splitByKey(op, keys);
    const writeRevision = revisionOf?.(op);
    const revision = op.state === "done" ? op.revision : writeRevision;
    if (revision !== undefined && parts.length > 0) {
      storeCalls.push({
        op,
        revision,
        madeRevision: writeRevision !== undefined,
        ...collectEffects(parts),
      });
    }
    counted.push([op, parts]);
  }

  const fault = revisionOf === undefined ? "no revisions" : findOrderViolation(storeCalls);
  if (fault === undefined) return;

  for (const [key, calls] of callsByKey(counted)) checkRegister(key, calls);
  if (revisionOf !== undefined) {
    throw new Violation("registers", `no order explains all keys together: ${fault}`);
  }
}

function callsByKey(
  counted: readonly (readonly [Operation, PartsByKey])[],
): ReadonlyMap<string, readonly RegisterCall[]> {
  const byKey = new Map<string, RegisterCall[]>();
  for (const [op, parts] of counted) {
    for (const [key, part] of parts) {
      const calls = byKey.get(key) ?? [];
      calls.push({ op, callUs: op.callUs, returnUs: op.returnUs, ...part });
      byKey.set(key, calls);
    }
  }
  return byKey;
}

function collectEffects(parts: PartsByKey): Pick<StoreCall, "found" | "wrote"> {
  const found = new Map<string, string | undefined>();
  const wrote = new Map<string, string | undefined>();
  for (const [key, part] of parts) {
    if (part.found !== undefined) found.set(key, part.found.value);
    if (part.wrote !== undefined) wrote.set(key, part.wrote.value);
  }
  return { found, wrote };
}

function splitByKey(op: Operation, keys: readonly string[]): PartsByKey {
  const { action, state, seen } = op;
  const found = (key: string): Part => ({ found: { value: seen?.get(key) } });
  const wrote = (value: string | undefined): Part => ({ wrote: { value } });

  switch (action.kind) {
    case "put":
      return [[action.key, wrote(action.value)]];
    case "delete":
      return [[action.key, wrote(undefined)]];
    case "clear":
      return [
        ...keys.map((key) => [key, wrote(undefined)] as const),
        [markerKey, wrote(action.value)],
      ];
    case "pair":
      return action.keys.map((key) => [key, wrote(action.value)] as const);
    case "swap": {
      const swapped = {
        found: { value: guardedValue(action.guard) },
        wrote: { value: action.value },
      };
      return [[action.key, state === "done" && !op.swapped ? found(action.key) : swapped]];
    }
    case "get":
      return state === "done" && !action.serializable ? [[action.key, found(action.key)]] : [];
    case "list":
      return state === "done" && !action.serializable
        ? keys.map((key) => [key, found(key)] as const)
        : [];
    case "old":
    case "compact":
      return [];
  }
}

function guardedValue(guard: Guard): string | undefined {
  return guard.kind === "absent" ? undefined : guard.value;
}
