// Polls one member's progress, response time and memory.
import { setTimeout as delay } from "node:timers/promises";
import type { ProcessCluster } from "../harness/processCluster.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { fetchPosition } from "../measure/position.ts";
import { anonMiB } from "../measure/usage.ts";

const pollIntervalMs = 20;

/** Sends one status request at a time, and reconnects after a failure. */
export class Observer implements Disposable {
  /** The member's applied index, or undefined until its first response. */
  applied: number | undefined;
  readonly terms = new Set<number>();
  /** The slowest request after the first response. */
  slowestMs = 0;
  peakAnonMiB = 0;
  #isOver = false;

  constructor(cluster: ProcessCluster, at: number) {
    void this.#run(cluster, at);
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
  }

  async #run(cluster: ProcessCluster, at: number): Promise<void> {
    let connection: GrpcConnection | undefined;
    for (; !this.#isOver; await delay(pollIntervalMs)) {
      this.peakAnonMiB = Math.max(this.peakAnonMiB, anonMiB(cluster.pid(at)));

      const sentMs = performance.now();
      if (connection === undefined || connection.isGone) {
        connection = await GrpcConnection.open(cluster.member(at).endpoint).catch(() => undefined);
      }
      const position = connection && (await fetchPosition(connection).catch(() => undefined));
      if (position === undefined) continue;

      if (this.applied !== undefined) {
        this.slowestMs = Math.max(this.slowestMs, performance.now() - sentMs);
      }
      this.applied = position.applied;
      this.terms.add(position.term);
    }

    connection?.close();
  }
}
