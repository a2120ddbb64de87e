// The status of one member and the duration of its responses, from calls and a page that every etcd
// has, and its load report if it has one.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { LoadRequest, MemberLoad } from "../../protocol/inspect/loadReport.ts";
import { inspectPath } from "../../protocol/inspect/protocol.ts";
import { callMethod, headerOf } from "../connection/callMethod.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import { parseSlowedClients, type SlowedClient } from "../metrics/slowedClients.ts";
import { parseQuorletRelease, parseSamples, type Samples } from "./samples.ts";

export interface MemberStatus {
  readonly endpoint: string;
  readonly id: bigint;
  readonly role: "leader" | "follower" | "learner";
  readonly version: string;

  readonly term: number;
  readonly index: number;
  readonly applied: number;
  readonly revision: number;
  readonly sizeBytes: number;
  readonly usedBytes: number;

  /** Milliseconds for a linearizable read; NaN if there was none. */
  readonly readMs: number;
  /** The member's metrics, which are empty if their page cannot be read. */
  readonly samples: Samples;
  /** The load report. It is undefined for etcd, and after an error. */
  readonly load: MemberLoad | undefined;
  readonly slowedClients: readonly SlowedClient[];
  readonly errors: readonly string[];
}

/** The command timeout does not apply, since the first report waits for samples. */
const loadTimeoutMs = 5_000;

/** @throws {EtcdError} if the member does not respond. */
export async function readStatus(
  member: ClusterConnection,
  endpoint: string,
  request: LoadRequest,
): Promise<MemberStatus> {
  const { message } = await callMethod(member, "/etcdserverpb.Maintenance/Status");
  const read = message.flag("isLearner") ? Number.NaN : await timeRead(member);
  const page = (await member.page("/metrics"))?.text ?? "";
  const samples = parseSamples(page, performance.now());
  const load = await readLoad(member, request);

  const errors = [...message.texts("errors")];
  if (typeof read !== "number") errors.push(`cannot read: ${read.message}`);
  if (load instanceof EtcdError) errors.push(`cannot report its load: ${load.message}`);

  const { memberId, revision } = headerOf(message);
  const follower = message.flag("isLearner") ? "learner" : "follower";
  return {
    endpoint,
    id: memberId,
    role: message.id("leader") === memberId ? "leader" : follower,
    version: parseQuorletRelease(page) ?? message.text("version"),
    term: message.number("raftTerm"),
    index: message.number("raftIndex"),
    applied: message.number("raftAppliedIndex"),
    revision,
    sizeBytes: message.number("dbSize"),
    usedBytes: message.number("dbSizeInUse"),
    readMs: typeof read === "number" ? read : Number.NaN,
    samples,
    slowedClients: parseSlowedClients(page),
    load: load instanceof EtcdError ? undefined : load,
    errors,
  };
}

async function readLoad(
  member: ClusterConnection,
  request: LoadRequest,
): Promise<MemberLoad | EtcdError | undefined> {
  try {
    const message = utf8Bytes(JSON.stringify(request));
    const options = { timeoutMs: loadTimeoutMs };
    return JSON.parse(utf8Text(await member.channel.unary(inspectPath("Load"), message, options)));
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    return error.code === StatusCode.unimplemented ? undefined : error;
  }
}

/** A learner, a member without a quorum and a user without rights still have a status to show. */
async function timeRead(member: ClusterConnection): Promise<number | EtcdError> {
  const startMs = performance.now();
  try {
    await callMethod(member, "/etcdserverpb.KV/Range", { key: "health", count_only: true });
    return performance.now() - startMs;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    // Few users may read this key, which says nothing about the member.
    return error.code === StatusCode.permissionDenied ? Number.NaN : error;
  }
}
