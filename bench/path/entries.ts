// Entries of puts, as they come out of the log. One buffer is used again with other keys, so that
// making the entries takes almost no time or memory.

import { MemberId } from "../../src/base/brand.ts";
import { Prng } from "../../src/base/prng.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { BatchBuilder, CommandKind } from "../../src/state/apply/command.ts";
import { writer } from "../load/requests.ts";
import { KeyPicker, Template, templatePut } from "../load/scenarios/keys.ts";
import type { ApplyOptions } from "../options.ts";
import type { KeySetSpec } from "../workloads/workload.ts";

export interface Entries {
  /** The first operations write this many keys, and are not measured. */
  readonly initialKeys: number;
  readonly watched: readonly WatchedKeys[];
  /** The revision of a store that has applied all entries so far. */
  readonly revision: number;
  /** The data of an entry with this number of operations. It is valid until the next call. */
  next(operations: number): Uint8Array;
}

export interface WatchedKeys extends Pick<KeySetSpec, "watchers" | "prevKv"> {
  /** A prefix that ends with a slash. */
  readonly directory: string;
}

export const origin = { member: MemberId(1n), incarnation: 1, sequence: 1 } as const;

/** The byte offset of the sequence number in a batch; see state/apply/command.ts. */
const sequenceAt = 15;

/** More new keys than a run of any duration can write. */
const newKeysMax = 2 ** 40;

export function putEntries(options: ApplyOptions): Entries {
  const { keySize, keySpace, newKeys, total, seed, duration, warmupTime } = options;
  const isTimed = duration !== undefined || warmupTime !== undefined;
  const newKeyCount = isTimed ? newKeysMax : total;
  const distinctKeys = newKeys ? newKeyCount : keySpace;
  const eachOnce = scattered(distinctKeys, seed);
  const atRandom = new KeyPicker({ keySpace, random: new Prng(seed) });
  const put = Buffer.from(encodePutRequest(writer, templatePut(options)));

  let last: { readonly puts: number; readonly template: Template } | undefined;
  let done = 0;
  return {
    initialKeys: newKeys ? 0 : keySpace,
    watched: [],
    get revision() {
      return done + 1;
    },
    next(puts) {
      if (last?.puts !== puts) {
        const builder = new BatchBuilder();
        while (builder.count < puts) builder.add(CommandKind.put, put);
        last = { puts, template: new Template(builder.finish(origin), keySize) };
      }

      done += puts;
      return last.template.fill(done <= distinctKeys ? eachOnce : atRandom);
    },
  };
}

/** Visits each number below `count` once, in an order that looks random. */
function scattered(count: number, seed: number): Pick<KeyPicker, "next"> {
  // The step must have no divisor in common with `count`, or it would miss some numbers.
  let step = Math.floor(count * 0.618) + seed;
  while (greatestCommonDivisor(step, count) !== 1) step++;

  let key = 0;
  return {
    next: () => {
      key = (key + step) % count;
      return key;
    },
  };
}

/** Overwrites the sequence number of an entry, so that the same entry can be applied again. */
export function setSequence(entry: Uint8Array, sequence: number): void {
  Buffer.from(entry.buffer, entry.byteOffset).writeUIntLE(sequence, sequenceAt, 6);
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}
