// Confirms that an advertised URL leads to the cluster that the user has named. From another host
// or through a tunnel, a URL such as localhost:2379 may belong to any other cluster.
import { EtcdError, StatusCode } from "../../base/errors.ts";
import {
  fetchIdentity,
  type IdentifiedServer,
  ifRejected,
  type ServerIds,
} from "../../client/connection/serverIdentity.ts";
import { type ClusterIds, differ, idsText } from "../../protocol/clusterIds.ts";

/** The part of a `ClusterConnection` that is needed here. */
interface Server extends IdentifiedServer {
  readonly endpoints: readonly string[];
  at(url: string): Server;
  close(): void;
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

const identifyAndClose = (server: Server): Promise<ServerIds> =>
  fetchIdentity(server).finally(() => server.close());
