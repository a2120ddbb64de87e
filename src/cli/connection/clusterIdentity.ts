// Confirms that an advertised URL leads to the cluster that the user has named. From another host
// or through a tunnel, a URL such as localhost:2379 may belong to any other cluster.
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import { parsed } from "../../client/kv/results.ts";
import { type ClusterIds, differ, idsIn, idsText } from "../../protocol/clusterIds.ts";
import { decodeStatusResponse } from "../../protocol/proto/maintenanceCodec.ts";
import { inspectPath } from "../../server/inspect/protocol.ts";
import { encode, Message } from "../message.ts";

/** The part of a `ClusterConnection` that is needed here. */
interface Server {
  readonly endpoints: readonly string[];
  at(url: string): Server;
  call(path: string, message: Uint8Array): Promise<Uint8Array>;
  download(path: string, request: Uint8Array): AsyncIterable<Uint8Array>;
  close(): void;
}

export interface ServerIds extends ClusterIds {
  /** The member's ID in hexadecimal. */
  readonly memberId: string;
}

export class OtherClusterError extends EtcdError {
  readonly found: ClusterIds;

  constructor(expected: ClusterIds, found: ClusterIds) {
    super(
      StatusCode.failedPrecondition,
      `the advertised URL must lead to ${idsText(expected)}, but leads to ${idsText(found)}`,
    );
    this.found = found;
  }
}

export class ClusterIdentity {
  readonly #named: Server;
  /** The IDs are cached, because the named endpoints may fail while other members are in use. */
  #known: Promise<readonly [ClusterIds, ...ClusterIds[]]> | undefined;

  constructor(named: Server) {
    this.#named = named;
  }

  /**
   * Takes the parameters of `identify`.
   * @throws {OtherClusterError | EtcdError | Failure}
   */
  async confirm(anonymous: Server, withCredentials: () => Server): Promise<void> {
    this.#known ??= fetchIdentity(this.#named).then((ids) => [ids]);
    this.#known.catch(() => {
      this.#known = undefined;
    });
    const [known, found] = await Promise.all([this.#known, identify(anonymous, withCredentials)]);
    if (known.some((ids) => !differ(ids, found))) return;

    // The endpoints may lead to several clusters, or to one that has been restored meanwhile.
    const results = await Promise.allSettled(
      this.#named.endpoints.map((endpoint) => identifyAndClose(this.#named.at(endpoint))),
    );
    const current = results.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
    const [expected = known[0], ...others] = current;
    this.#known = Promise.resolve([expected, ...others]);
    if (current.every((ids) => differ(ids, found))) throw new OtherClusterError(expected, found);
  }
}

/**
 * @param anonymous a connection to the URL without a password or token.
 * @param withCredentials opens one with them, for a server that says nothing without them.
 */
export const identify = (anonymous: Server, withCredentials: () => Server): Promise<ServerIds> =>
  fetchIdentity(anonymous).catch(ifRejected(() => identifyAndClose(withCredentials())));

const rejections: readonly StatusCode[] = [
  StatusCode.invalidArgument,
  StatusCode.permissionDenied,
  StatusCode.unauthenticated,
  StatusCode.unimplemented,
];

const ifRejected =
  (next: () => Promise<ServerIds>) =>
  (error: unknown): Promise<ServerIds> =>
    error instanceof EtcdError && rejections.includes(error.code) ? next() : Promise.reject(error);

const identifyAndClose = (server: Server): Promise<ServerIds> =>
  fetchIdentity(server).finally(() => server.close());

/** Fetches the server's IDs, which needs neither a user nor a quorum. */
const fetchIdentity = (server: Server): Promise<ServerIds> =>
  fromHello(server)
    .catch(ifRejected(() => fromStatus(server)))
    .catch(ifRejected(() => fromWatch(server)));

async function fromHello(server: Server): Promise<ServerIds> {
  const response = await server.call(inspectPath("Hello"), utf8Bytes("{}"));
  const hello = JSON.parse(utf8Text(response));
  const ids = { ...idsIn(hello), memberId: `${hello.id}` };
  if (ids.historyId !== undefined) return ids;
  // Releases before 0.9.2 report the history ID only in their status.
  return await fromStatus(server).catch(ifRejected(async () => ids));
}

async function fromStatus(server: Server): Promise<ServerIds> {
  const response = await server.call("/etcdserverpb.Maintenance/Status", new Uint8Array());
  const { header, historyId } = parsed(decodeStatusResponse(response));
  return {
    clusterId: header.clusterId.toString(16),
    historyId,
    memberId: header.memberId.toString(16),
  };
}

/** etcd 3.5 reports its status only to root, but even its rejection of a watch has a header. */
async function fromWatch(server: Server): Promise<ServerIds> {
  const request = encode("etcdserverpb.WatchRequest", { create_request: { key: "health" } });
  for await (const bytes of server.download("/etcdserverpb.Watch/Watch", request)) {
    const header = Message.decode("etcdserverpb.WatchResponse", bytes).part("header");
    if (header === undefined) continue;
    const hex = (field: string): string => header.id(field).toString(16);
    return { clusterId: hex("cluster_id"), memberId: hex("member_id") };
  }
  throw new EtcdError(StatusCode.unimplemented, "the server does not report its cluster ID");
}
