// What a leader knows about the shortest round trip from any voter to a quorum. Between regions
// every commit is slow, and without this knowledge the voters would probe each other forever.
import type { CommitSample } from "./commitSampler.ts";

/** Other voters' links may improve unnoticed, so reports expire after so many election timeouts. */
const expiryTimeouts = 60;

export class KnownDistance {
  readonly #expiryTicks: number;
  /** The ticks since the first report; undefined without one. */
  #ageTicks: number | undefined;
  #shortestMs = Number.POSITIVE_INFINITY;
  #lastCommitMs = Number.POSITIVE_INFINITY;

  constructor(electionTicks: number) {
    this.#expiryTicks = expiryTimeouts * electionTicks;
  }

  /** The shortest known round trip; undefined until a peer has reported its own. */
  get roundTripMs(): number | undefined {
    return this.#ageTicks === undefined ? undefined : this.#shortestMs;
  }

  onReport(delayMs: number): void {
    this.#ageTicks ??= 0;
    this.#shortestMs = Math.min(this.#shortestMs, delayMs);
  }

  /** A commit includes a round trip, so a fast one corrects reports from a time of slow links. */
  onCommit({ commitMs, isFromAppend }: CommitSample): void {
    if (!isFromAppend) return;

    this.#lastCommitMs = commitMs;
    this.#shortestMs = Math.min(this.#shortestMs, commitMs);
  }

  tick(): void {
    if (this.#ageTicks === undefined) return;
    this.#ageTicks++;
    if (this.#ageTicks < this.#expiryTicks) return;

    this.#ageTicks = undefined;
    this.#shortestMs = this.#lastCommitMs;
  }
}
