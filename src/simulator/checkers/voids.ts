// After the faults, the frames of one follower are delayed. The leader must void its writes if it
// is silent, but not if it responds or a long frame of it is arriving.
import type { EtcdError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { isVoidable, voidAfter } from "../../member/ordering/stamps.ts";
import { allCancelled } from "../../protocol/ordering/fence.ts";
import { encodePutRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { isNewer } from "../../state/apply/origins.ts";
import { putRequest } from "../clients/requests.ts";
import type { SimCluster } from "../cluster.ts";
import type { SimMember } from "../simMember.ts";
import { type OrderedWrite, orderedPrefix } from "./lateWrites.ts";
import { checkConverges } from "./progress.ts";
import { check } from "./violation.ts";

const name = "voids";

/** This exceeds two election timeouts, but not the timeout of a request. */
const delayUs = 2_500_000;
/** The time for a member to send or complete a write, in a cluster without faults. */
const writeUs = 300_000;
/** The client ID of the first put here. Each put has its own, since they are not ordered. */
const firstClient = 1_000;

type Condition = "responsive" | "silent" | "uploading";
const conditions: readonly Condition[] = ["responsive", "silent", "uploading"];

export function checkVoids(cluster: SimCluster, random: Prng): void {
  const { members, network, checkers, sites } = cluster;
  const leader = members.find(({ member }) => member?.service.status().role === "leader");
  const [follower, other] = members.filter((member) => member !== leader);
  const hasSpareVoter = checkers.membership.voters.length >= 3;
  if (leader === undefined || follower === undefined || other === undefined || !hasSpareVoter) {
    return;
  }

  // A member sends the writes of clients only once the log shows its present start.
  const term = leader.member?.service.term;
  const first = put(cluster, follower, firstClient);
  cluster.run(writeUs);
  const before = leader.applier?.lastBatchOf(follower.id);
  if (!first.write.isApplied || !isVoidable(before)) return;

  const condition = conditions[random.integer(conditions.length)];
  if (condition !== "responsive") {
    for (const { id } of members) network.stall(follower.id, id, delayUs);
  }
  if (condition === "uploading") network.upload(follower.id, leader.id, delayUs);

  const awaited = put(cluster, follower, firstClient + 1);
  cluster.run(writeUs);
  const cancelled = put(cluster, follower, firstClient + 2);
  cluster.run(writeUs);
  cancelled.call.cancelled = true;
  if (condition !== "silent") requestFence(other, follower);

  cluster.run(delayUs);
  checkConverges(cluster);
  // A change of leader, or a snapshot, could make either write fail.
  if (follower.member?.service.term !== term || follower.applier !== first.applier) return;

  sites.count(`void.${condition}`);
  const last = leader.applier?.lastBatchOf(follower.id) ?? before;
  const isVoided = !isNewer(voidAfter(before), last);
  const describe = `m${follower.id}, which is ${condition},`;
  check(
    awaited.write.isApplied,
    name,
    () => `${describe} loses a write: ${awaited.error?.message}`,
  );
  if (condition === "silent") {
    check(!cancelled.write.isApplied, name, () => `${describe} has a cancelled write applied`);
  } else {
    check(!isVoided, name, () => `${describe} is voided`);
  }
}

interface Put {
  readonly write: OrderedWrite;
  readonly call: { cancelled: boolean };
  /** The member's state when the put was sent. */
  readonly applier: SimMember["applier"];
  error?: EtcdError;
}

function put({ checkers }: SimCluster, member: SimMember, client: number): Put {
  const write = checkers.lateWrites.begin(client);
  const result: Put = { write, call: { cancelled: false }, applier: member.applier };
  write.isCancelled = () => result.call.cancelled;

  const body = encodePutRequest(new Writer(), putRequest(orderedPrefix, write.value, false));
  member.request((service) =>
    service.propose(CommandKind.put, body, {
      call: result.call,
      onOutcome: () => {},
      onRejected: (error) => {
        result.error = error;
      },
    }),
  );
  return result;
}

/** Anybody can name a member in a fence for a session that does not exist. */
function requestFence(requester: SimMember, { id }: SimMember): void {
  const fence = { member: id, session: "unknown", cancelCount: allCancelled };
  requester.request((service) => service.fence(fence, { onResult() {}, onRejected() {} }));
}
