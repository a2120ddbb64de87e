// Keeps the first matches in sort order, up to a limit, while further ones arrive. It uses little
// memory for those that will not be returned.
import { type Match, SortedRuns } from "./sortedRuns.ts";

/** Pruning pays off once there are this many matches or bytes beyond twice the needed amount. */
const spareMatches = 8_192;
const spareBytes = 4 << 20;
/** The memory of a `Match` without its row. */
const matchBytes = 96;

export class TopResults {
  readonly #isDescending: boolean;
  readonly #limit: number;
  #runs: SortedRuns;
  /** Pruning collects the best matches of `#runs` here, and then replaces `#runs` with them. */
  #retainedRuns: SortedRuns | undefined;
  /** The size of the rows after the last pruning. */
  #retainedBytes = 0;
  /** The last match that can still be returned, since enough better ones are known. */
  #cutoffMatch: Match | undefined;

  /** @param parts.limit the number of matches to return, which may be infinite. */
  constructor({ isDown, limit }: { readonly isDown: boolean; readonly limit: number }) {
    this.#isDescending = isDown;
    this.#limit = limit;
    this.#runs = new SortedRuns(isDown);
  }

  /** Size of all rows that are kept. */
  get bytes(): number {
    return this.#runs.bytes;
  }

  get memoryBytes(): number {
    return this.#runs.bytes + matchBytes * this.#runs.count;
  }

  /** Whether `pick` must be called before more matches are added. */
  get needsPruning(): boolean {
    if (this.#retainedRuns !== undefined) return true;
    const { count, bytes } = this.#runs;
    if (count <= this.#limit) return false;
    return count >= 2 * this.#limit + spareMatches || bytes >= 2 * this.#retainedBytes + spareBytes;
  }

  /** Takes ownership of the array. */
  add(matches: Match[]): void {
    const worst = this.#cutoffMatch;
    const isGood = (match: Match): boolean =>
      worst === undefined || this.#runs.compare(match, worst) < 0;
    this.#runs.add(worst === undefined ? matches : matches.filter(isGood));
  }

  /** Selects the results from a complete list of matches. Takes ownership of the array. */
  selectFirst(matches: Match[]): readonly Match[] {
    const runs = this.#runs;
    // etcd's clients ask for the first or last key of a lock's queue.
    if (this.#limit === 1 && matches.length > 0) {
      return [matches.reduce((best, match) => (runs.compare(match, best) < 0 ? match : best))];
    }
    return matches.sort((a, b) => runs.compare(a, b)).slice(0, this.#limit);
  }

  /** Does one step of pruning the matches to the limit. */
  pick(max: number): void {
    this.#retainedRuns ??= new SortedRuns(this.#isDescending);
    const best: Match[] = [];
    const wanted = Math.min(max, this.#limit - this.#retainedRuns.count);
    while (best.length < wanted) {
      const match = this.#runs.take();
      if (match === undefined) break;
      best.push(match);
    }

    const last = best.at(-1);
    this.#retainedRuns.add(best);
    if (this.#retainedRuns.count < this.#limit) return;

    this.#cutoffMatch = last;
    this.#runs = this.#retainedRuns;
    this.#retainedBytes = this.#runs.bytes;
    this.#retainedRuns = undefined;
  }

  /** Returns the next match in order, or undefined at the end. All must have been added. */
  take(): Match | undefined {
    return this.#runs.take();
  }
}
