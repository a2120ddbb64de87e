// Decides which cluster the user means, from the servers that the given endpoints lead to.
import { type ClusterIds, differ, idsText } from "../../protocol/clusterIds.ts";
import type { EndpointState } from "./endpointState.ts";

/** A cluster that has vanished for this many ticks is replaced by the one at its endpoints. */
export const vanishedTicksMax = 100;

export class ClusterChoice {
  /** It is undefined while no endpoint has responded, and while the endpoints disagree. */
  intended: ClusterIds | undefined;
  /** Why the gateway cannot tell which cluster is meant; undefined if it can. */
  doubt: string | undefined;

  /** The cluster at which each given endpoint was found first. A later one may be a mistake. */
  readonly #origins = new Map<EndpointState, ClusterIds>();
  #vanishedSinceTick: number | undefined;

  /** Whether the endpoint last led to the intended cluster. */
  includes({ ids }: EndpointState): boolean {
    return ids !== undefined && this.intended !== undefined && !differ(ids, this.intended);
  }

  /** Whether the endpoint last led to another cluster or history. */
  excludes({ ids }: EndpointState): boolean {
    return ids !== undefined && this.intended !== undefined && differ(ids, this.intended);
  }

  /** @param memberCount the size of the intended cluster, or 0 if it is unknown. */
  update(endpoints: readonly EndpointState[], memberCount: number, nowTick: number): void {
    const given = endpoints.filter(({ isGiven }) => isGiven);
    if (nowTick - (this.#vanishedSinceTick ?? nowTick) >= vanishedTicksMax) this.#origins.clear();
    for (const endpoint of given) this.#recordOrigin(endpoint);

    const origins = [...this.#origins.values()];
    this.intended = findAgreement(origins, given.length);

    const successor = this.#findSuccessor(endpoints, Math.max(given.length, memberCount));
    this.#vanishedSinceTick = successor && (this.#vanishedSinceTick ?? nowTick);

    if (this.intended === undefined && origins.length > 0) {
      const found = [...this.#origins].map(([one, ids]) => describeOrigin(one, ids));
      this.doubt = found.join(", ");
    } else if (this.intended !== undefined && successor?.ids !== undefined) {
      const vanished = `no member of ${idsText(this.intended)} responds`;
      this.doubt = `${vanished}, and ${describeOrigin(successor, successor.ids)}`;
    } else {
      this.doubt = undefined;
    }
  }

  #recordOrigin(endpoint: EndpointState): void {
    const { ids, isConnected } = endpoint;
    if (ids === undefined || !isConnected) return;

    const origin = this.#origins.get(endpoint);
    const addsHistory = origin !== undefined && !differ(origin, ids) && ids.historyId !== undefined;
    if (origin === undefined || addsHistory || this.intended === undefined) {
      this.#origins.set(endpoint, ids);
    }
  }

  /**
   * Finds a given endpoint whose cluster may have replaced the intended one, as after a restore.
   * A cluster that has existed beside the intended one needs most of the addresses for that.
   */
  #findSuccessor(
    endpoints: readonly EndpointState[],
    addressCount: number,
  ): EndpointState | undefined {
    const responding = endpoints.filter(({ responds }) => responds);
    if (responding.some((endpoint) => this.includes(endpoint))) return undefined;

    const found = responding.flatMap(({ ids }) => ids ?? []);
    return responding.find((endpoint) => {
      const { ids, isGiven, isProvenForeign } = endpoint;
      if (ids === undefined || !isGiven || !this.excludes(endpoint)) return false;
      return !isProvenForeign || 2 * countMatches(found, ids) > addressCount;
    });
  }
}

const describeOrigin = ({ upstream }: EndpointState, ids: ClusterIds): string =>
  `${upstream.name} leads to ${idsText(ids)}`;

const countMatches = (all: readonly ClusterIds[], wanted: ClusterIds): number =>
  all.filter((ids) => !differ(ids, wanted)).length;

/** Returns the only cluster, or the only one to which most of all given endpoints lead. */
function findAgreement(origins: readonly ClusterIds[], givenCount: number): ClusterIds | undefined {
  // A member without a history ID matches every history, so it must not decide between two.
  const hasHistory = ({ historyId }: ClusterIds): boolean => historyId !== undefined;
  const candidates = origins.filter(
    (ids) => hasHistory(ids) || !origins.some((one) => hasHistory(one) && !differ(one, ids)),
  );

  const leading = candidates.filter((ids) => {
    const count = countMatches(origins, ids);
    return count === origins.length || 2 * count > givenCount;
  });
  const [first] = leading;
  return first !== undefined && countMatches(leading, first) === leading.length ? first : undefined;
}
