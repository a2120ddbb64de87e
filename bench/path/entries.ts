// Entries of puts, as they come out of the log. One buffer is used again with other keys, so that making
// the entries takes almost no time or memory.

import { MemberId } from "../../src/base/brand.ts";
import { Prng } from "../../src/base/prng.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { BatchBuilder, CommandKind } from "../../src/state/apply/command.ts";
import { writer } from "../load/requests.ts";
import { KeyPicker, Template, templatePut } from "../load/scenarios/keys.ts";
import type { ApplyOptions } from "../options.ts";

/** Returns the data of an entry with this number of operations. It is valid until the next call. */
export type NextEntry = (operations: number) => Uint8Array;

type Shape = Pick<ApplyOptions, "keySize" | "valSize" | "keySpace" | "seed">;

export const origin = { member: MemberId(1n), incarnation: 1, sequence: 1 } as const;

/** Where a batch holds its sequence; see state/apply/command.ts. */
const sequenceAt = 15;

/** Puts of keys 0 to `count`, each once, in an order that looks random. */
export function eachOnce(shape: Shape, count: number): NextEntry {
  // A step without a common divisor visits all of them.
  let step = Math.floor(count * 0.618) + shape.seed;
  while (divisor(step, count) !== 1) step++;
  let key = 0;
  const next = (): number => {
    key = (key + step) % count;
    return key;
  };
  return putsOf(shape, { next });
}

/** Puts of keys at random. */
export const atRandom = (shape: Shape): NextEntry =>
  putsOf(shape, new KeyPicker({ keySpace: shape.keySpace, random: new Prng(shape.seed) }));

function putsOf(shape: Shape, keys: Pick<KeyPicker, "next">): NextEntry {
  const put = Buffer.from(encodePutRequest(writer, templatePut(shape)));
  let last: { readonly puts: number; readonly template: Template } | undefined;
  return (puts) => {
    if (last?.puts !== puts) {
      const builder = new BatchBuilder();
      while (builder.count < puts) builder.add(CommandKind.put, put);
      last = { puts, template: new Template(builder.finish(origin), shape.keySize) };
    }
    return last.template.fill(keys);
  };
}

/** Makes an entry the next of its origin, in place: the same one may be applied again. */
export function stamp(entry: Uint8Array, sequence: number): void {
  Buffer.from(entry.buffer, entry.byteOffset).writeUIntLE(sequence, sequenceAt, 6);
}

function divisor(a: number, b: number): number {
  return b === 0 ? a : divisor(b, a % b);
}
