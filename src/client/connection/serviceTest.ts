// The requests that show whether the member of a connection serves, and which cluster it belongs
// to. `verdict.ts` interprets the responses.
import { utf8Bytes } from "../../base/bytes.ts";
import { type EtcdError, StatusCode } from "../../base/errors.ts";
import { fencePath } from "../../protocol/ordering/fence.ts";
import { detailsRequest, diskDetails, healthDetails } from "../../protocol/proto/healthCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { ProbeRequest, Probes } from "./probes.ts";
import { isFromMember } from "./proxyErrors.ts";
import { fetchIdentity, fetchIdentityFromEtcd, type ServerIds } from "./serverIdentity.ts";
import { classify, type Finding, type RequestKind, type Verdict } from "./verdict.ts";

interface TestedConnection {
  readonly probes: Probes;
  readonly announcesNoLeader: boolean;
}

/** Every member responds to this call, even if it does not implement it. */
export const healthPath = "/grpc.health.v1.Health/Check";
const memberListPath = "/etcdserverpb.Cluster/MemberList";

const testMsMax = 2_000;

const keyRead: ProbeRequest = {
  path: "/etcdserverpb.KV/Range",
  // The key "health", and count_only.
  message: Uint8Array.of(0x0a, 6, ...utf8Bytes("health"), 0x48, 1),
};
const health = {
  path: healthPath,
  message: detailsRequest.encode(new Writer(), { service: "", wantsDetails: true }),
};

const ask = (probes: Probes, probe: ProbeRequest, request: RequestKind): Promise<Finding> =>
  probes.request({ timeoutMs: testMsMax, ...probe }).then(
    (response) =>
      classify({ request, reportsFullDisk: request === "local" && isDiskFull(response) }),
    (failure: EtcdError) => classify({ request, failure }),
  );

function isDiskFull(response: Uint8Array): boolean {
  const details = diskDetails.decode(response);
  return !(details instanceof Malformed) && details.isDiskFull;
}

/** It needs neither a user nor a quorum, and fails at once without a leader. */
export const checkHealth = (probes: Probes): Promise<Finding> =>
  ask(probes, { ...health, requiresLeader: true }, "local");

/** The same within etcd's services. It needs a user. */
export const checkLeader = (probes: Probes): Promise<Finding> =>
  ask(probes, { ...health, path: memberListPath, requiresLeader: true }, "local");

/** Needs no user, and works with etcd. */
export async function testService(connection: TestedConnection): Promise<Verdict> {
  if (connection.announcesNoLeader) return "rejects";

  // A proxy that has no route for the health check may respond with any status.
  const { verdict, cause } = await checkHealth(connection.probes);
  if (verdict === "rejects" && cause !== "proxy") return verdict;

  // A learner, or a member under repair or with a hung disk, has a leader but rejects the read.
  return (await ask(connection.probes, { ...keyRead, requiresLeader: true }, "keyRead")).verdict;
}

/** Unlike `testService`, it uses only etcd's services, and waits through a short election. */
export const completesRead = async (probes: Probes, timeoutMs = testMsMax): Promise<boolean> =>
  (await ask(probes, { ...keyRead, timeoutMs }, "keyRead")).verdict === "serves";

/** Whether a proxy passes on etcd's calls, but no fence. A member rejects an empty one at once. */
export async function blocksFences({ probes }: TestedConnection): Promise<boolean> {
  if (!(await completesRead(probes))) return false;
  return !(await probes.request({ path: fencePath }).then(() => true, isFromMember));
}

/**
 * The requests omit the token. If it is newer than the member's data, the member would need a quorum
 * to check it.
 *
 * @throws if the server does not report its IDs.
 */
export async function identify(
  { probes }: TestedConnection,
  { timeoutMs, usesOnlyEtcd }: { readonly timeoutMs?: number; readonly usesOnlyEtcd?: boolean },
): Promise<ServerIds> {
  const call = (path: string, message: Uint8Array, isStream = false): Promise<Uint8Array> =>
    probes.request({ path, message, isStream, omitsToken: true, timeoutMs });
  async function* download(path: string, message: Uint8Array): AsyncGenerator<Uint8Array> {
    yield await call(path, message, true);
  }

  const fromEtcd = (): Promise<ServerIds> => fetchIdentityFromEtcd({ call, download });
  if (usesOnlyEtcd) return await fromEtcd();

  // Every release responds to the health check, unless a proxy admits only etcd's services.
  return await call(healthPath, health.message).then(
    (response) => readIds(response) ?? fetchIdentity({ call, download }),
    (error: EtcdError) =>
      error.code === StatusCode.deadlineExceeded ? Promise.reject(error) : fromEtcd(),
  );
}

function readIds(response: Uint8Array): ServerIds | undefined {
  const decoded = healthDetails.decode(response);
  if (decoded instanceof Malformed || decoded.clusterId === 0n) return undefined;

  const { clusterId, memberId, historyId } = decoded;
  return {
    clusterId: clusterId.toString(16),
    historyId: historyId || undefined,
    memberId: memberId.toString(16),
  };
}
