// Distinguishes the running instances of a member, so that `quorlet doctor` can report two copies
// of one data directory. The result never decides which connection is accepted.
import { randomBytes } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";

export const instanceHeader = "x-quorlet-instance";
/** Each start of a member has its own thread, and so its own value. */
export const ownInstance = { id: randomBytes(8).toString("hex"), startMs: performance.now() };

/** A copy whose connections are rejected or replaced dials again every second. */
const recentMsMax = 10_000;
export const instancesMax = 64;

export interface PeerInstance {
  readonly peer: string;
  readonly instance: string;
  /** Time of its last handshake, by `performance.now()`. */
  readonly atMs: number;
}

/** The instances that dialled this member recently. */
export class PeerInstances {
  readonly #seen = new Map<string, PeerInstance>();

  /** @param peer the sender's ID in hexadecimal. */
  onHandshake(peer: string, { [instanceHeader]: instance }: IncomingHttpHeaders): void {
    if (peer === "" || typeof instance !== "string" || !/^[\da-f]{16}$/.test(instance)) return;

    this.#seen.delete(instance);
    if (this.#seen.size >= instancesMax) {
      const [oldest] = this.#seen.keys();
      if (oldest !== undefined) this.#seen.delete(oldest);
    }
    this.#seen.set(instance, { peer, instance, atMs: performance.now() });
  }

  get recent(): readonly PeerInstance[] {
    return [...this.#seen.values()].filter(({ atMs }) => performance.now() - atMs < recentMsMax);
  }
}
