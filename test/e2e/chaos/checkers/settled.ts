// Keys from earlier rounds survive every later crash. Only a request without a response may still
// change them.
import { check } from "../../../../src/simulator/checkers/violation.ts";
import {
  type Call,
  describePair,
  isSamePair,
  type KeySpace,
  type ObservedKeyValue,
} from "../call.ts";

const name = "settled";

/** Rounds that are remembered; older ones are no longer looked at. */
const settledRoundsMax = 50;

interface SettledRound {
  readonly space: KeySpace;
  readonly pairs: ReadonlyMap<string, ObservedKeyValue>;
  /** Values that may yet be put, and keys that may yet be deleted. */
  readonly lateValues: ReadonlySet<string>;
  readonly lateDeletes: ReadonlySet<string>;
}

export class Settled {
  readonly #rounds: SettledRound[] = [];

  /** A round is over, and this is what its keys hold. */
  add(space: KeySpace, pairs: ReadonlyMap<string, ObservedKeyValue>, calls: readonly Call[]): void {
    const unknown = calls.filter(({ state }) => state === "unknown").map(({ action }) => action);
    this.#rounds.push({
      space,
      pairs,
      lateValues: new Set(unknown.flatMap((action) => ("value" in action ? action.value : []))),
      lateDeletes: new Set(
        unknown.flatMap((action) => (action.kind === "delete" ? action.key : [])),
      ),
    });
    if (this.#rounds.length > settledRoundsMax) this.#rounds.shift();
  }

  /** @param stored all keys. @throws {Violation} */
  check(stored: ReadonlyMap<string, ObservedKeyValue>): void {
    for (const { space, pairs, lateValues, lateDeletes } of this.#rounds) {
      for (const key of space.keys) {
        const found = stored.get(key);
        const left = pairs.get(key);
        const isLate =
          found === undefined
            ? lateDeletes.has(key)
            : lateValues.has(found.value) && found.modified > (left?.modified ?? 0);
        check(
          isSamePair(found, left) || isLate,
          name,
          () => `${key} was left as ${describePair(left)} and is ${describePair(found)}`,
        );
      }
    }
  }
}
