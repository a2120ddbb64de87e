// Chooses the addresses of each member of a cluster. A member that the user reaches through a
// tunnel or a port forward advertises URLs that lead elsewhere from here, so the user's endpoint
// replaces them. URLs that do lead to their member are kept, since an endpoint may be a load
// balancer.
import { EtcdError } from "../../base/errors.ts";
import { within } from "../../client/connection/retry.ts";
import type { ServerIds } from "../../client/connection/serverIdentity.ts";
import { parseEndpoint } from "../../net/endpoint.ts";
import { differ } from "../../protocol/clusterIds.ts";
import type { Message } from "../../protocol/proto/message.ts";
import { Failure } from "../failure.ts";
import { fetchMemberList, headerOf } from "./callMethod.ts";
import type { ClusterConnection } from "./clusterConnection.ts";
import { identify } from "./clusterIdentity.ts";

/** Time for an address to identify its member, if another address can be used instead. */
const identifyMsMax = 2_000;

export class MemberEndpoints {
  readonly #cluster: ClusterConnection;
  /** The server that responded at each address, or undefined if none did. */
  readonly #servers = new Map<string, ServerIds | undefined>();

  constructor(cluster: ClusterConnection) {
    this.#cluster = cluster;
  }

  /** @throws {EtcdError | Failure} without a quorum. */
  async list(): Promise<readonly string[]> {
    const cluster = this.#cluster;
    const message = await fetchMemberList(cluster, { linearizable: true });
    const members = message.parts("members");

    const clusterId = headerOf(message).clusterId.toString(16);
    const named = (await this.#identifyNamed(members)).filter(
      ({ server }) => server.clusterId === clusterId,
    );

    const chosen = members.map(async (member) => {
      const urls = cluster.usableUrls(member.texts("clientURLs"));
      const own = named.find(({ server }) => server.memberId === member.id("ID").toString(16));
      if (own === undefined || urls.length === 0) return urls;
      return (await this.#anyLeadsTo(urls, own.server)) ? urls : [own.endpoint];
    });
    return (await Promise.all(chosen)).flat();
  }

  /** Forgets an address that has failed, so that the next list does not rely on it. */
  forget(address: string): void {
    this.#servers.delete(address);
  }

  /** Omits an endpoint that exactly one member advertises, because it is listed in any case. */
  async #identifyNamed(members: readonly Message[]) {
    const { endpoints, usesTls } = this.#cluster;
    const normalize = (text: string): string => JSON.stringify(parseEndpoint(text, usesTls));
    const advertised = members.flatMap((member) => member.texts("clientURLs")).map(normalize);

    const found = endpoints
      .filter((endpoint) => advertised.filter((one) => one === normalize(endpoint)).length !== 1)
      .map(async (endpoint) => {
        const limit = endpoints.length > 1 ? { timeoutMs: identifyMsMax } : {};
        const server = await this.#serverAt(endpoint, limit);
        if (server === undefined) this.forget(endpoint);
        return server === undefined ? [] : [{ endpoint, server }];
      });
    return (await Promise.all(found)).flat();
  }

  async #anyLeadsTo(urls: readonly string[], wanted: ServerIds): Promise<boolean> {
    const servers = await Promise.all(
      urls.map((url) => this.#serverAt(url, { timeoutMs: identifyMsMax })),
    );
    return servers.some((one) => one && !differ(one, wanted) && one.memberId === wanted.memberId);
  }

  async #serverAt(
    address: string,
    limit: { readonly timeoutMs?: number },
  ): Promise<ServerIds | undefined> {
    if (this.#servers.has(address)) return this.#servers.get(address);

    using anonymous = this.#cluster.anonymousAt(address);
    using confirmed = this.#cluster.at(address);
    let server: ServerIds | undefined;
    try {
      server = await within(
        identify(anonymous, () => confirmed),
        limit,
      );
    } catch (error) {
      if (!(error instanceof EtcdError || error instanceof Failure)) throw error;
    }

    this.#servers.set(address, server);
    return server;
  }
}
