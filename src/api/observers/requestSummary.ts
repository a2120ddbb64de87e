// What a request does and which keys it names, for the load report and for traces.

import { emptyBytes, sliceToLatin1 } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { isWrite, type MethodPath, methodProperties } from "../../protocol/methods.ts";
import type { KeySpan } from "../../protocol/proto/auth.ts";
import { decodeIncrementRequest } from "../../protocol/proto/counterCodec.ts";
import {
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "../../protocol/proto/decodeRequests.ts";
import {
  decodeCampaignRequest,
  decodeLeaderRequest,
  decodeProclaimRequest,
  decodeResignRequest,
} from "../../protocol/proto/electionCodec.ts";
import type { TxnRequest } from "../../protocol/proto/kv.ts";
import { decodeLockRequest, decodeUnlockRequest } from "../../protocol/proto/lockCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";

export interface RequestSummary {
  readonly kind: "read" | "write";
  /**
   * The keys that the request names, if any. Long keys are widened to a prefix; see `shortened`.
   */
  readonly keys: Interval | undefined;
}

export type Summarize = (message: Uint8Array) => RequestSummary;

export const summaryKeyBytesMax = 256;

const keylessRead: RequestSummary = { kind: "read", keys: undefined };

type KeyReader = (message: Uint8Array) => Interval | undefined;

/** The requests of other methods are reported without keys. */
const keyReaders: Readonly<Record<string, KeyReader>> = {
  "/etcdserverpb.KV/Range": createKeyReader(decodeRangeRequest, keysOfSpan),
  "/etcdserverpb.KV/RangeStream": createKeyReader(decodeRangeRequest, keysOfSpan),
  "/etcdserverpb.KV/Put": createKeyReader(decodePutRequest, keysOfKey),
  "/etcdserverpb.KV/DeleteRange": createKeyReader(decodeDeleteRangeRequest, keysOfSpan),
  "/quorlet.Counter/Increment": createKeyReader(decodeIncrementRequest, keysOfKey),
  "/v3lockpb.Lock/Lock": createKeyReader(decodeLockRequest, keysOfQueue),
  "/v3lockpb.Lock/Unlock": createKeyReader(decodeUnlockRequest, keysOfKey),
  "/v3electionpb.Election/Campaign": createKeyReader(decodeCampaignRequest, keysOfQueue),
  "/v3electionpb.Election/Leader": createKeyReader(decodeLeaderRequest, keysOfQueue),
  "/v3electionpb.Election/Proclaim": createKeyReader(decodeProclaimRequest, keysOfLeader),
  "/v3electionpb.Election/Resign": createKeyReader(decodeResignRequest, keysOfLeader),
} satisfies Partial<Record<MethodPath, KeyReader>>;

/** The summarizer of each method that counts as load, by path. */
export const summarizers: ReadonlyMap<string, Summarize> = new Map(
  [...methodProperties]
    .filter(([, { isLoad }]) => isLoad)
    .map(([path, method]) => [path, createSummarizer(path, isWrite(method) ? "write" : "read")]),
);

function createSummarizer(path: string, kind: RequestSummary["kind"]): Summarize {
  if (path === "/etcdserverpb.KV/Txn") return summarizeTxn;
  const readKeys = keyReaders[path];
  return (message) => ({ kind, keys: readKeys?.(message) });
}

function createKeyReader<Request>(
  decode: (message: Uint8Array) => Request | Malformed,
  readKeys: (request: Request) => Interval | undefined,
): KeyReader {
  return (message) => {
    const request = decode(message);
    return request instanceof Malformed ? undefined : readKeys(request);
  };
}

/** A transaction is one request: a write of the first key that it may change, or else a read. */
function summarizeTxn(message: Uint8Array): RequestSummary {
  const txn = decodeTxnRequest(message);
  if (txn instanceof Malformed) return keylessRead;

  const written = firstKeys(txn, "write");
  if (written !== undefined) return { kind: "write", keys: written };
  const [compare] = txn.compare;
  return { kind: "read", keys: firstKeys(txn, "read") ?? (compare && keysOfSpan(compare)) };
}

function firstKeys(txn: TxnRequest, kind: RequestSummary["kind"]): Interval | undefined {
  for (const op of [...txn.success, ...txn.failure]) {
    if (op.kind === "txn") {
      const keys = firstKeys(op.request, kind);
      if (keys !== undefined) return keys;
    } else if (op.kind === "put") {
      if (kind === "write") return keysOfKey(op.request);
    } else if (op.kind !== "none") {
      const opKind = op.kind === "range" ? "read" : "write";
      if (opKind === kind) return keysOfSpan(op.request);
    }
  }
  return undefined;
}

function keysOfSpan({ key, rangeEnd }: KeySpan): Interval {
  const from = truncateKey(key);
  if (rangeEnd.length === 0) return shortened({ from, to: `${from}\0` });
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return shortened({ from, to: isOpen ? undefined : truncateKey(rangeEnd) });
}

function keysOfKey({ key }: { readonly key: Uint8Array }): Interval {
  return keysOfSpan({ key, rangeEnd: emptyBytes });
}

function keysOfQueue({ name }: { readonly name: Uint8Array }): Interval {
  return shortened(withPrefix(`${truncateKey(name)}/`));
}

function keysOfLeader(request: {
  readonly leader: { readonly key: Uint8Array } | undefined;
}): Interval | undefined {
  return request.leader && keysOfKey(request.leader);
}

/** Keeps enough bytes for `shortened` to see that a key is too long. */
function truncateKey(key: Uint8Array): string {
  return sliceToLatin1(key, 0, Math.min(key.length, summaryKeyBytesMax + 2));
}

/** The result contains `keys`, so a user who may read it may also read them. */
export function shortened(keys: Interval): Interval {
  const { from, to } = keys;
  const isLongEnd = to !== undefined && to.length > summaryKeyBytesMax + 1;
  if (from.length <= summaryKeyBytesMax && !isLongEnd) return keys;

  return {
    from: from.slice(0, summaryKeyBytesMax),
    to: isLongEnd ? withPrefix(to.slice(0, summaryKeyBytesMax)).to : to,
  };
}
