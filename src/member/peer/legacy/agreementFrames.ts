// Histories and digests in protocol version 4: one flat msgpack array of counters. A list begins
// with its length, and further counters at the end are ignored.
import { packCounters, rejectFrame, unpackCounters } from "../counters.ts";
import type { LegacyCodec, Reader } from "./layout.ts";

const countersMax = 1_024;

const history = [
  "request",
  "response",
  "leaderTerm",
  "lostIndex",
  "fingerprint",
  "commit",
  "last",
] as const;
const span = ["term", "first", "last", "mark"] as const;
const checksum = ["index", "term", "checksum"] as const;

export const historyCodec: LegacyCodec = {
  encode(message) {
    if (message.kind !== "historySummary") return undefined;
    const lists = [
      ...flattenList(span, message.spans),
      ...flattenList(checksum, message.checksums),
    ];
    return packFrame([...flattenRecord(history, message), ...lists, message.membershipIndex]);
  },

  decode(reader) {
    const counters = readCounters(reader);
    return {
      kind: "historySummary",
      ...takeRecord(history, counters),
      spans: takeList(span, counters),
      checksums: takeList(checksum, counters),
      // Releases before 0.11.0 omit it.
      membershipIndex: counters.shift() ?? 0,
    };
  },
};

const sample = ["index", "revision", "leases", "users", "settings"] as const;
const scan = ["index", "revision", "firstRevision", "keys", "values"] as const;

export const stateCodec: LegacyCodec = {
  encode(message) {
    if (message.kind !== "stateDigests") return undefined;
    const digests = [...flattenList(sample, message.samples), ...flattenRecord(scan, message.scan)];
    return packFrame([message.isRequest ? 1 : 0, ...digests]);
  },

  decode(reader) {
    const counters = readCounters(reader);
    return {
      kind: "stateDigests",
      isRequest: take(counters) !== 0,
      samples: takeList(sample, counters),
      scan: takeRecord(scan, counters),
    };
  },
};

type Counters<Name extends string> = Readonly<Record<Name, number>>;

const flattenRecord = <Name extends string>(
  names: readonly Name[],
  record: Counters<Name>,
): number[] => names.map((name) => record[name]);

const flattenList = <Name extends string>(
  names: readonly Name[],
  list: readonly Counters<Name>[],
): number[] => [list.length, ...list.flatMap((record) => flattenRecord(names, record))];

function packFrame(counters: readonly number[]): readonly Uint8Array[] {
  const { bytes, from, to } = packCounters(counters);
  return [bytes.subarray(from, to)];
}

function readCounters(reader: Reader): number[] {
  const bytes = reader.readRest();
  return unpackCounters({ bytes, from: 0, to: bytes.length }, countersMax);
}

const take = (counters: number[]): number =>
  counters.shift() ?? rejectFrame("the frame is truncated");

const takeRecord = <Name extends string>(
  names: readonly Name[],
  counters: number[],
): Counters<Name> =>
  Object.fromEntries(names.map((name) => [name, take(counters)])) as Counters<Name>;

function takeList<Name extends string>(
  names: readonly Name[],
  counters: number[],
): Counters<Name>[] {
  const list: Counters<Name>[] = [];
  for (let left = take(counters); left > 0; left--) list.push(takeRecord(names, counters));
  return list;
}
