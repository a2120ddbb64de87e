// Keeps a client with its cluster. Each connection remembers the IDs of its server, and a new one
// must match an open one. A client that has lost them all accepts any cluster, as after a restore.
import { heartbeatMs } from "../../protocol/batch/callBatch.ts";
import { differ, idsText } from "../../protocol/clusterIds.ts";
import { realTime } from "../platform.ts";
import { type MemberConnection, missedHeartbeatsMax } from "./memberConnection.ts";
import type { MemberPool } from "./memberPool.ts";
import type { ServerIds } from "./serverIdentity.ts";
import { tryIdentify } from "./serviceTest.ts";

export class SameCluster {
  readonly #pool: MemberPool;
  /** The client may close a silent connection, which counts until it would have been lost. */
  #silent: { readonly connection: MemberConnection; readonly sinceMs: number } | undefined;

  constructor(pool: MemberPool) {
    this.#pool = pool;
  }

  onSilent(connection: MemberConnection): void {
    this.#silent = { connection, sinceMs: realTime.nowMs() };
  }

  onOpen(connection: MemberConnection): void {
    this.#silent = undefined;
    if (connection.ids === undefined) void tryIdentify(connection);
  }

  /**
   * Closes a new connection if it leads to another cluster.
   *
   * @param needsProof also closes it if its server does not report its IDs.
   * @returns undefined if there is nothing to compare it with.
   */
  examine(
    connection: MemberConnection,
    { needsProof }: { readonly needsProof: boolean },
  ): Promise<void> | undefined {
    const isComparable = this.#listWitnesses().some(({ ids }) => needsProof || ids !== undefined);
    return isComparable ? this.#compare(connection, needsProof) : undefined;
  }

  #listWitnesses(): readonly MemberConnection[] {
    const open = [...this.#pool.connections.values()].filter(({ wasOpen }) => wasOpen);
    if (this.#silent === undefined) return open;

    const { connection, sinceMs } = this.#silent;
    const isRecent = realTime.nowMs() - sinceMs < missedHeartbeatsMax * heartbeatMs;
    return isRecent && connection.closeReason === "" ? [...open, connection] : open;
  }

  #listKnown(): readonly ServerIds[] {
    return this.#listWitnesses().flatMap(({ ids }) => ids ?? []);
  }

  async #compare(connection: MemberConnection, needsProof: boolean): Promise<void> {
    const found = await tryIdentify(connection);
    if (found === undefined) {
      // It may be a proxy without its member, and may become the client's only connection.
      [connection.ids] = this.#listKnown();
      if (needsProof) connection.onClose("the server does not report its cluster ID");
      return;
    }

    const isKnown = (): boolean => this.#listKnown().some((ids) => !differ(ids, found));
    if (isKnown()) return;

    // A proxy keeps its connections while the cluster behind it is restored.
    const best = this.#pool.best();
    if (best?.wasOpen && !best.isSilent) await tryIdentify(best);

    const [expected] = this.#listKnown();
    if (expected !== undefined && !isKnown()) {
      connection.onClose(`it leads to ${idsText(found)} instead of ${idsText(expected)}`);
    }
  }
}
