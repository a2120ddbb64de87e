// Deliberate defects of the client and the gateway, which the simulator must detect.
import type { Mutant } from "../../simulator/mutants/mutant.ts";
import { loadMutant } from "./otherVersions.ts";
import { runSeed } from "./runSeed.ts";
import type { Violation } from "./world.ts";

const connection = "src/client/connection";
const trap = "own";

export const mutants: readonly Mutant[] = [
  {
    name: "the client does not notice that a write lacks space",
    trap,
    file: `${connection}/memberConnection.ts`,
    find: `finding.cause === "no space"`,
    replace: "false",
  },
  {
    name: "the health check's report of a full disk is ignored",
    trap,
    file: `${connection}/verdict.ts`,
    find: "if (reportsFullDisk) return",
    replace: "if (false) return",
  },
  {
    name: "the gateway tests only reads",
    trap,
    file: "src/gateway/follow/memberSession.ts",
    find: `health.cause === "disk full"`,
    replace: "false",
  },
  {
    name: "an alarm of the cluster counts as a fault of the member",
    trap,
    file: `${connection}/serviceTest.ts`,
    find: `if (connection.announcesNoLeader) return "rejects";`,
    replace: `if (connection.announcesNoLeader || connection.wasOutOfSpace) return "rejects";`,
  },
  {
    name: "a move needs the IDs of the broken connection",
    trap,
    file: `${connection}/leaderSearch.ts`,
    find: "    return !current?.wasOpen ||",
    replace:
      "if (current?.wasOpen && !(await current.probes.request({ path: '/grpc.health.v1.Health/Check' }).catch(() => {}))) return false;\nreturn !current?.wasOpen ||",
  },
  {
    name: "a proxy's status is judged like a member's error",
    trap,
    file: `${connection}/verdict.ts`,
    find: `cause: "proxy", matches: cameFromProxy`,
    replace: `cause: "proxy", matches: () => false`,
  },
  {
    name: "a new connection may lead to another cluster",
    trap,
    file: `${connection}/sameCluster.ts`,
    find: "!differ(expected, found)",
    replace: "true",
  },
  {
    name: "a slow handshake causes further dials",
    trap,
    file: `${connection}/leaderSearch.ts`,
    find: "endpoint.wasSilent && realTime",
    replace: "realTime",
  },
  {
    name: "a browser leaves every connection that is receiving a long message",
    trap,
    file: `${connection}/memberConnection.ts`,
    find: " && !mayBeReceiving",
    replace: "",
  },
  {
    name: "the gateway learns nothing from a client that resets its connection",
    trap,
    file: "src/gateway/firstResponse.ts",
    find: "requestMs !== undefined && member instanceof Socket",
    replace: "false",
  },
  {
    name: "the gateway blames a member for a client that resets its connection",
    trap,
    file: "src/gateway/firstResponse.ts",
    find: "performance.now() - requestMs >= reactionMsMax",
    replace: "true",
  },
  {
    name: "the gateway prefers a member that rejects requests to an unobserved one",
    trap,
    file: "src/gateway/follow/clusterView.ts",
    find: `["serves", "unknown", "rejects", "failed"]`,
    replace: `["serves", "rejects", "unknown", "failed"]`,
  },
  {
    name: "the gateway learns a loopback URL from another host",
    trap,
    file: "src/gateway/follow/clusterView.ts",
    find: "isClusterLocal || !namesOwnHost(upstream)",
    replace: "true",
  },
  {
    name: "the scope of a lease waits for its revocation",
    trap,
    file: "src/client/concurrency/lease.ts",
    find: "within(this.revoke({ signal: this.lost }), { timeoutMs: leaveMsMax }).catch(() => {})",
    replace: "this.revoke()",
  },
  {
    name: "a write does not wait for the fence of another connection",
    trap,
    file: `${connection}/batchChannel.ts`,
    find: "call.isOrdered && this.#order.holds(connection, call, message)",
    replace: "false",
  },
  {
    name: "after a move to another address of a name, a dial returns to the former one",
    trap,
    file: `${connection}/socketChannel.ts`,
    find: "    endpoint.firstAddress = candidate.firstAddress;\n",
    replace: "",
  },
  {
    name: "the gateway's quorum check is not linearizable",
    trap,
    file: "src/gateway/follow/memberSession.ts",
    find: "quorum: Uint8Array.of(0x08, 1),",
    replace: "quorum: Uint8Array.of(0x08, 0),",
  },
  {
    name: "clients that send to a frozen member count as hearing it",
    trap,
    file: "src/gateway/gateway.ts",
    find: "bytes += client.bytesWritten;",
    replace: "bytes += client.bytesRead;",
  },
];

/** @returns the first violation that the unchanged code does not have. */
export async function findMutant(
  mutant: Mutant,
  from: number,
  count: number,
): Promise<(Violation & { readonly seed: number }) | undefined> {
  const runMutated = await loadMutant(mutant);

  for (let seed = from; seed < from + count; seed++) {
    const { violation } = await runMutated(seed);
    if (violation === undefined || violation.property === "simulator") continue;
    if ((await runSeed(seed)).violation === undefined) return { ...violation, seed };
  }
  return undefined;
}
