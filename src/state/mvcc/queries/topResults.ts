// Keeps the first finds in sort order, up to a limit, while further ones arrive, with little memory
// for those that will not be returned.
import { type Match, SortedRuns } from "./sortedRuns.ts";

/** Finds and bytes beyond twice the needed ones, before a clean-up pays off. */
const spareMatches = 8_192;
const spareBytes = 4 << 20;
/** The memory of a `Match` without its row. */
const matchBytes = 96;

export class TopResults {
  readonly #isDescending: boolean;
  readonly #limit: number;
  #runs: SortedRuns;
  /** During a clean-up: the best finds of `#runs`, which they will replace. */
  #retainedRuns: SortedRuns | undefined;
  /** Size of the rows after the last clean-up. */
  #retainedBytes = 0;
  /** The last find that can still be returned: enough better ones are known. */
  #cutoffMatch: Match | undefined;

  /** @param parts.limit number of finds to return; may be infinite. */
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

  /** Whether `pick` must be called before more finds are added. */
  get needsPruning(): boolean {
    if (this.#retainedRuns !== undefined) return true;
    const { count, bytes } = this.#runs;
    if (count <= this.#limit) return false;
    return count >= 2 * this.#limit + spareMatches || bytes >= 2 * this.#retainedBytes + spareBytes;
  }

  /** Takes ownership of the array. */
  add(matches: Match[]): void {
    const worst = this.#cutoffMatch;
    const isGood = (find: Match): boolean =>
      worst === undefined || this.#runs.compare(find, worst) < 0;
    this.#runs.add(worst === undefined ? matches : matches.filter(isGood));
  }

  /** The results if these are all finds. Takes ownership of the array. */
  firstOf(matches: Match[]): readonly Match[] {
    const runs = this.#runs;
    // etcd's clients ask for the first or last key of a lock's queue.
    if (this.#limit === 1 && matches.length > 0) {
      return [matches.reduce((best, match) => (runs.compare(match, best) < 0 ? match : best))];
    }
    return matches.sort((a, b) => runs.compare(a, b)).slice(0, this.#limit);
  }

  /** One step of reducing the finds to the limit. */
  pick(max: number): void {
    this.#retainedRuns ??= new SortedRuns(this.#isDescending);
    const best: Match[] = [];
    const wanted = Math.min(max, this.#limit - this.#retainedRuns.count);
    while (best.length < wanted) {
      const find = this.#runs.take();
      if (find === undefined) break;
      best.push(find);
    }
    const last = best.at(-1);
    this.#retainedRuns.add(best);
    if (this.#retainedRuns.count < this.#limit) return;
    this.#cutoffMatch = last;
    this.#runs = this.#retainedRuns;
    this.#retainedBytes = this.#runs.bytes;
    this.#retainedRuns = undefined;
  }

  /** The next find in order, after all were added; undefined at the end. */
  take(): Match | undefined {
    return this.#runs.take();
  }
}
