// The same random requests to Quorlet and to a real etcd, one after the other, until they disagree.
import assert from "node:assert/strict";
import { Prng } from "../../../src/base/prng.ts";
import { WireClient, type WireResponse } from "../clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../messages.ts";
import type { RunningCluster } from "../servers/server.ts";
import { setExplicitOrders, sortsBeforeLimit } from "./explicitOrder.ts";
import { canonicalResponse, dump, encodingFault, isPlainlySame, revisionIn } from "./kvCompare.ts";
import { KvGenerator, type KvRequest, requestTypeOf } from "./kvGenerator.ts";

/** An intended difference, which is counted and does not end the run. */
export interface KnownKvDifference {
  readonly reason: string;
  matches(request: KvRequest, wanted: WireResponse, got: WireResponse): boolean;
}

export interface DifferentialRun {
  readonly seed: number;
  readonly requestCount: number;
  /** Fresh and empty, as the subject. */
  readonly oracle: RunningCluster;
  readonly subject: RunningCluster;
  readonly known?: readonly KnownKvDifference[];
  /** Changes the subject's responses, to prove that changes are found. */
  readonly tamper?: (request: KvRequest, response: WireResponse, number: number) => WireResponse;
}

export interface DifferentialCounts {
  /** Responses per method and kind: "Put ok", "Txn error 3". Known differences count by reason. */
  readonly counts: ReadonlyMap<string, number>;
  readonly revision: number;
}

/** Of a server that went away. */
const shownLinesMax = 30;
/** Far beyond the longest run. */
const leaseTtlSec = 9000;
const requestsPerHash = 25;
const hashedKeysMin = 4;
const unimplemented = 12;
const leaseIds = ["7", "8"];

/** @throws at the first unknown difference, with seed, request and both responses. */
export async function runDifferential(run: DifferentialRun): Promise<DifferentialCounts> {
  const oracle = new WireClient(run.oracle.endpoints[0] ?? "");
  const subjects = run.subject.endpoints.map((endpoint) => new WireClient(endpoint));
  try {
    const [first] = subjects;
    // Without a lease service only unknown leases are tried.
    const leases = first !== undefined && (await grantLeases(first)) ? leaseIds : [];
    if (leases.length > 0) await grantLeases(oracle);
    return await compareAll(run, { oracle, subjects, leases });
  } finally {
    for (const client of [oracle, ...subjects]) client.close();
  }
}

/** @returns false when the server knows no leases at all. */
async function grantLeases(client: WireClient): Promise<boolean> {
  for (const ID of leaseIds) {
    const request = encodeMessage("LeaseGrantRequest", { ID, TTL: leaseTtlSec });
    const response = await client.call("/etcdserverpb.Lease/LeaseGrant", request);
    if (response.kind === "ok") continue;
    if (response.code === unimplemented) return false;
    throw new Error(`no lease from ${client.endpoint}: ${response.text}`);
  }
  return true;
}

interface Sides {
  readonly oracle: WireClient;
  readonly subjects: readonly WireClient[];
  readonly leases: readonly string[];
}

async function compareAll(
  run: DifferentialRun,
  { oracle, subjects, leases }: Sides,
): Promise<DifferentialCounts> {
  const generator = new KvGenerator(run.seed, leases);
  const members = new Prng(run.seed + 1);
  const counts = new Map<string, number>();
  let bounds = { revision: 1, compacted: -1 };
  let [upToDate] = subjects;
  const isSubjectEtcd = run.subject.name === run.oracle.name;
  for (let number = 1; number <= run.requestCount; number++) {
    const request = generator.next(bounds);
    // A serializable read may be stale, except on the member of the last successful request.
    const subject = mayBeStale(request) ? upToDate : subjects[members.integer(subjects.length)];
    if (subject === undefined) throw new Error("the subject has no endpoints");
    const path = `/etcdserverpb.KV/${request.method}`;
    const ordered = withExplicitOrders(request);
    if (ordered) counts.set(sortsBeforeLimit, (counts.get(sortsBeforeLimit) ?? 0) + 1);
    const bytesForEtcd = ordered ?? request.bytes;
    const [wanted, got] = await Promise.all([
      oracle.call(path, bytesForEtcd),
      subject.call(path, isSubjectEtcd ? bytesForEtcd : request.bytes),
    ]);
    if (got.kind === "ok") upToDate = subject;
    const judged = run.tamper?.(request, got, number) ?? got;
    const { endpoint } = subject;
    const known = compare({ run, number, request, endpoint, wanted, got: judged });
    const kind = wanted.kind === "ok" ? "ok" : `error ${wanted.code}`;
    const label = known?.reason ?? `${request.method} ${kind}`;
    counts.set(label, (counts.get(label) ?? 0) + 1);
    bounds = nextBounds(bounds, request, wanted);
    if (number % requestsPerHash === 0 && bounds.revision > bounds.compacted) {
      const [want, have] = await Promise.all([hashOf(oracle, bounds), hashOf(subject, bounds)]);
      assert.equal(have, want, `seed ${run.seed}: HashKV after request ${number}`);
    }
  }
  return { counts, revision: bounds.revision };
}

/** @returns undefined if etcd needs no other request than Quorlet. */
function withExplicitOrders({ method, bytes }: KvRequest): Uint8Array | undefined {
  const type = requestTypeOf[method];
  const message = decodeMessage(type, bytes);
  return setExplicitOrders(message) ? encodeMessage(type, message) : undefined;
}

async function hashOf(client: WireClient, { revision }: { revision: number }): Promise<string> {
  // HashKV does not wait for a member that lags, but a read does.
  const all = { key: Buffer.of(0), range_end: Buffer.of(0), count_only: true };
  const read = await client.call("/etcdserverpb.KV/Range", encodeMessage("RangeRequest", all));
  // With next to no keys, etcd's hash may depend on how far its compaction has come.
  const count = read.kind === "ok" ? decodeMessage("RangeResponse", read.message).count : 0;
  if (Number(count ?? 0) < hashedKeysMin) return "too few keys";
  // Name the revision: after a compaction at 0, etcd responds to 0 with the hash of that
  // compaction.
  const request = encodeMessage("HashKVRequest", { revision });
  const response = await client.call("/etcdserverpb.Maintenance/HashKV", request);
  if (response.kind !== "ok") throw new Error(`no hash from ${client.endpoint}: ${response.text}`);
  const { hash, compact_revision } = decodeMessage("HashKVResponse", response.message);
  return `${hash}, compacted at ${compact_revision}`;
}

interface Comparison {
  readonly run: DifferentialRun;
  readonly number: number;
  readonly request: KvRequest;
  readonly endpoint: string;
  readonly wanted: WireResponse;
  readonly got: WireResponse;
}

/** @returns the known difference between the responses, if they differ. */
function compare(comparison: Comparison): KnownKvDifference | undefined {
  const { run, number, request, endpoint, wanted, got } = comparison;
  const isSame = isPlainlySame(request, wanted, got);
  const want = isSame ? "" : canonicalResponse(request, wanted);
  const have = isSame ? "" : canonicalResponse(request, got);
  const fault = encodingFault(request.method, got);
  const gone = [wanted, got].some((response) => response.kind === "error" && response.code === 14);
  if (fault === undefined && !gone) {
    if (want === have) return undefined;
    const known = run.known?.find((difference) => difference.matches(request, wanted, got));
    if (known !== undefined) return known;
  }

  throw new Error(
    [
      `seed ${run.seed}, request ${number} of ${run.requestCount}, to ${endpoint}`,
      dump(request),
      `${run.oracle.name}: ${want}`,
      `${run.subject.name}: ${have}`,
      ...(fault === undefined ? [] : [fault]),
      ...(gone ? [lastLines(run.oracle.output), lastLines(run.subject.output)] : []),
      `Again: npm test -- differential/differential --seed ${run.seed}`,
    ].join("\n"),
  );
}

function lastLines(output: string): string {
  return output.split("\n").slice(-shownLinesMax).join("\n");
}

function nextBounds(
  bounds: { readonly revision: number; readonly compacted: number },
  request: KvRequest,
  response: WireResponse,
): { readonly revision: number; readonly compacted: number } {
  const revision = revisionIn(request, response) ?? bounds.revision;
  const compactedNow = request.method === "Compact" && response.kind === "ok";
  return {
    revision,
    compacted: compactedNow ? Number(request.message.revision ?? 0) : bounds.compacted,
  };
}

/** As a txn without operations: nothing in it asks for a linearizable read. */
function mayBeStale({ method, message }: KvRequest): boolean {
  const isEmptyTxn = method === "Txn" && !message.success && !message.failure;
  return isEmptyTxn || JSON.stringify(message).includes('"serializable":true');
}
