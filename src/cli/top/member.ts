// The status of one member and the duration of its responses, from calls and a page that every etcd
// has.
import { EtcdError } from "../../base/errors.ts";
import { callMethod, headerOf } from "../callMethod.ts";
import type { Cluster } from "../cluster.ts";
import { releaseOf, type Samples, samplesOf } from "./samples.ts";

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
  /** Empty if the page of metrics cannot be read. */
  readonly samples: Samples;
  readonly errors: readonly string[];
}

/** @throws {EtcdError} if the member does not respond. */
export async function readStatus(member: Cluster, endpoint: string): Promise<MemberStatus> {
  const { message } = await callMethod(member, "/etcdserverpb.Maintenance/Status");
  const read = message.flag("isLearner") ? Number.NaN : await timeRead(member);
  const page = (await member.page("/metrics"))?.text ?? "";
  const { memberId, revision } = headerOf(message);
  const follower = message.flag("isLearner") ? "learner" : "follower";
  return {
    endpoint,
    id: memberId,
    role: message.id("leader") === memberId ? "leader" : follower,
    version: releaseOf(page) ?? message.text("version"),
    term: message.number("raftTerm"),
    index: message.number("raftIndex"),
    applied: message.number("raftAppliedIndex"),
    revision,
    sizeBytes: message.number("dbSize"),
    usedBytes: message.number("dbSizeInUse"),
    readMs: typeof read === "number" ? read : Number.NaN,
    samples: samplesOf(page, performance.now()),
    errors: [
      ...message.texts("errors"),
      ...(typeof read === "number" ? [] : [`cannot read: ${read.message}`]),
    ],
  };
}

/** A learner, a member without a quorum and a user without rights still have a status to show. */
async function timeRead(member: Cluster): Promise<number | EtcdError> {
  const startMs = performance.now();
  try {
    await callMethod(member, "/etcdserverpb.KV/Range", { key: "health", count_only: true });
    return performance.now() - startMs;
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}
