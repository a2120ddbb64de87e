// Remembers which clients were recently delayed or rejected because they sent too much.
import type { ClientBacklog, ClientKey } from "../base/collections/fairQueue.ts";
import type { Clock } from "../base/ports.ts";
import { ownRequests } from "./requester.ts";

/** The queue in which the client's requests wait, or the limit that it has exceeded. */
export type SlowdownReason = "writes" | "reads" | "user limit";

export interface SlowedClient {
  /** "user NAME", `host:port`, or "local". */
  readonly client: string;
  readonly reason: SlowdownReason;
}

/** A client stays listed for longer than the usual interval between two scrapes. */
const reportedForMs = 30_000;
export const slowedClientsMax = 16;
/** A client with fewer waiting requests is not the cause of the queue. */
const waitingRequestsMin = 8;

export class SlowedClients {
  readonly #clock: Clock;
  /** The least recently slowed client comes first. */
  readonly #recent = new Map<string, SlowedClient & { readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the most recently slowed client first. */
  list(): readonly SlowedClient[] {
    const oldestMs = this.#clock.nowMs() - reportedForMs;
    const recent = [...this.#recent.values()].filter(({ atMs }) => atMs >= oldestMs);
    return recent.reverse().map(({ client, reason }) => ({ client, reason }));
  }

  add(key: ClientKey, reason: SlowdownReason): void {
    const client = typeof key === "string" ? key : "local";
    const id = `${reason} ${client}`;

    this.#recent.delete(id);
    if (this.#recent.size >= slowedClientsMax) {
      const [oldest] = this.#recent.keys();
      if (oldest !== undefined) this.#recent.delete(oldest);
    }
    this.#recent.set(id, { client, reason, atMs: this.#clock.nowMs() });
  }

  /** Called in each tick with the contents of a queue. Adds the client with the most requests. */
  sample(backlogs: readonly ClientBacklog[], reason: SlowdownReason): void {
    let longest: ClientBacklog | undefined;
    for (const backlog of backlogs) {
      if (backlog.client !== ownRequests && backlog.count > (longest?.count ?? 0)) {
        longest = backlog;
      }
    }

    if (longest !== undefined && longest.count >= waitingRequestsMin) {
      this.add(longest.client, reason);
    }
  }
}
