// Proof that this member is still the leader: a recent quorum round shows that no other member
// renews leases.
//
// Without it, a deposed leader would renew leases:
// 1. Leader A is partitioned from the other members, but not from a client.
// 2. The others elect B, which receives no renewals and expires the client's lease.
// 3. A still confirms each renewal, so the client keeps using a lock that another client now holds.
//
// The age of a proof counts from the start of its round, since B may be elected at any later time.
import type { Term } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";

export interface LeaderProofParts {
  readonly clock: Clock;
  /** How long a proof is valid, counted from the start of its round. */
  readonly graceMs: number;
  readonly requestTurn: () => void;
}

export class LeaderProof {
  readonly #parts: LeaderProofParts;
  #term: Term | undefined;
  #beganMs = 0;
  #isWanted = false;
  #isInProgress = false;

  constructor(parts: LeaderProofParts) {
    this.#parts = parts;
  }

  /** Whether a round is needed only to renew the proof. */
  get isDue(): boolean {
    return this.#isWanted && !this.#isInProgress;
  }

  /**
   * Whether the proof is valid in `term`. Requests the next one after half of the time, so that
   * renewals need not wait for it.
   */
  holds(term: Term): boolean {
    if (this.#term !== term) return false;

    const { clock, graceMs, requestTurn } = this.#parts;
    const ageMs = clock.nowMs() - this.#beganMs;
    if (ageMs > graceMs / 2 && !this.#isWanted) {
      this.#isWanted = true;
      requestTurn();
    }
    return ageMs <= graceMs;
  }

  onRoundStarted(): void {
    this.#isInProgress = true;
  }

  onRoundEnded(): void {
    this.#isInProgress = false;
  }

  onConfirmed(term: Term, beganMs: number): void {
    this.#term = term;
    this.#beganMs = beganMs;
    this.#isWanted = false;
  }

  /** Called when this member no longer leads. */
  end(): void {
    this.#term = undefined;
    this.#isWanted = false;
  }
}
