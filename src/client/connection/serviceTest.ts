// The requests that show whether the member of a connection serves, and which cluster it belongs
// to. `verdict.ts` interprets the responses.
import { utf8Bytes } from "../../base/bytes.ts";
import { type EtcdError, StatusCode } from "../../base/errors.ts";
import { detailsRequest, healthDetails } from "../../protocol/proto/healthCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { ProbeRequest, Probes } from "./probes.ts";
import { fetchIdentity, type ServerIds } from "./serverIdentity.ts";
import { classify, type Finding, type RequestKind, type Verdict } from "./verdict.ts";

interface TestedConnection {
  readonly probes: Probes;
  readonly announcesNoLeader: boolean;
  ids: ServerIds | undefined;
}

/** Every member responds to this call, even if it does not implement it. */
export const healthPath = "/grpc.health.v1.Health/Check";

const testMsMax = 2_000;

const keyRead: ProbeRequest = {
  path: "/etcdserverpb.KV/Range",
  // The key "health", and count_only.
  message: Uint8Array.of(0x0a, 6, ...utf8Bytes("health"), 0x48, 1),
};
const health: ProbeRequest = {
  path: healthPath,
  message: detailsRequest.encode(new Writer(), { service: "", wantsDetails: true }),
};

const ask = (probes: Probes, probe: ProbeRequest, request: RequestKind): Promise<Finding> =>
  probes.request({ timeoutMs: testMsMax, ...probe }).then(
    (response) =>
      classify({ request, reportsFullDisk: probe.path === healthPath && isDiskFull(response) }),
    (failure: EtcdError) => classify({ request, failure }),
  );

function isDiskFull(response: Uint8Array): boolean {
  const details = healthDetails.decode(response);
  return !(details instanceof Malformed) && details.isDiskFull;
}

/** It needs neither a user nor a quorum, and fails at once without a leader. */
export const checkHealth = (probes: Probes): Promise<Finding> =>
  ask(probes, { ...health, requiresLeader: true }, "local");

/** Needs no user, and works with etcd. */
export async function testService(connection: TestedConnection): Promise<Verdict> {
  if (connection.announcesNoLeader) return "rejects";

  // A proxy that has no route for the health check may respond with any status.
  const { verdict, cause } = await checkHealth(connection.probes);
  if (verdict === "rejects" && cause !== "proxy") return verdict;

  // A learner, or a member under repair or with a hung disk, has a leader but rejects the read.
  return (await ask(connection.probes, keyRead, "keyRead")).verdict;
}

/**
 * Sets `connection.ids`. The requests omit the token. If it is newer than the member's data, the
 * member would need a quorum to check it.
 *
 * @throws if the server does not report its IDs.
 */
export async function identify(
  connection: TestedConnection,
  timeoutMs?: number,
): Promise<ServerIds> {
  const request = (probe: ProbeRequest): Promise<Uint8Array> =>
    connection.probes.request({ ...probe, omitsToken: true, timeoutMs });

  const askOtherwise = (): Promise<ServerIds> =>
    fetchIdentity({
      call: (path, message) => request({ path, message }),
      download: async function* (path, message) {
        yield await request({ path, message, isStream: true });
      },
    });

  const ids = await request(health).then(
    (response) => readIds(response) ?? askOtherwise(),
    (error: EtcdError) =>
      error.code === StatusCode.deadlineExceeded ? Promise.reject(error) : askOtherwise(),
  );
  connection.ids = ids;
  return ids;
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

/** If the server does not report its IDs, the connection keeps those that it has. */
export const tryIdentify = (connection: TestedConnection): Promise<ServerIds | undefined> =>
  identify(connection).catch(() => undefined);
