// Finds out whether the member of a connection can serve, and which cluster it belongs to.
import { utf8Bytes } from "../../base/bytes.ts";
import { type EtcdError, errNoLeader, errTimeout, StatusCode } from "../../base/errors.ts";
import { isMemberFault, type MemberConnection } from "./memberConnection.ts";
import { healthPath } from "./probes.ts";
import { fetchIdentity, type ServerIds } from "./serverIdentity.ts";

/** A member that is only slow is "unknown", so that overload makes no client move. */
export type Service = "serves" | "rejects" | "unknown";

const rangePath = "/etcdserverpb.KV/Range";
/** A linearizable RangeRequest with the key "health" and count_only. */
const rangeRequest = Uint8Array.of(0x0a, 6, ...utf8Bytes("health"), 0x48, 1);
const timeoutMs = 2_000;

/** Members check the user of a read only after a quorum has confirmed the read. */
const userErrors: readonly StatusCode[] = [
  StatusCode.invalidArgument,
  StatusCode.permissionDenied,
  StatusCode.unauthenticated,
];

/** Needs no user, and works with etcd. */
export async function testService(connection: MemberConnection): Promise<Service> {
  if (connection.announcesNoLeader) return "rejects";
  const { probes } = connection;

  // A read would wait for a leader. The health check fails at once, whatever the client's token.
  const hasNoLeader = await probes
    .request({ path: healthPath, requiresLeader: true, timeoutMs })
    .then(
      () => false,
      (error: EtcdError) => error.message === errNoLeader.message,
    );
  if (hasNoLeader) return "rejects";

  // A learner, or a member under repair or with a hung disk, has a leader but rejects the read.
  try {
    await probes.request({ path: rangePath, message: rangeRequest, timeoutMs });
    return "serves";
  } catch (error) {
    return classifyReadError(error as EtcdError);
  }
}

function classifyReadError(error: EtcdError): Service {
  if (userErrors.includes(error.code)) return "serves";
  return isMemberFault(error) && error.message !== errTimeout.message ? "rejects" : "unknown";
}

/**
 * The requests omit the token. If it is newer than the member's data, the member would need a quorum
 * to check it.
 *
 * @returns undefined if the member does not report its IDs.
 */
export async function identify({ probes }: MemberConnection): Promise<ServerIds | undefined> {
  try {
    return await fetchIdentity({
      call: (path, message) => probes.request({ path, message, omitsToken: true }),
      download: async function* (path, message) {
        yield await probes.request({ path, message, isStream: true, omitsToken: true });
      },
    });
  } catch {
    return undefined;
  }
}
