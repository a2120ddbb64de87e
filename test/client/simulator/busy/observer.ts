// Compares what a busy program has experienced with the history of its cluster, which does not come
// from the program's client. No check measures time, so all of them hold on a busy machine.
import { isDeepStrictEqual } from "node:util";
import type { LiveView } from "../../../../src/client/helpers/liveView.ts";
import type { KeyValue } from "../../../../src/client/kv/results.ts";
import type { WatchEvent } from "../../../../src/client/watch/watchEvent.ts";
import type { Change, History } from "./history.ts";

/** The part of a change that all reads and events report. */
export type Entry = readonly [key: string, value: string | undefined, revision: number];

export const pairToEntry = (pair: KeyValue): Entry => [
  pair.keyText(),
  pair.text(),
  pair.modRevision,
];

export const eventToEntry = ({ kind, pair }: WatchEvent): Entry =>
  kind === "put" ? pairToEntry(pair) : [pair.keyText(), undefined, pair.modRevision];

export const viewToEntries = (view: LiveView<string>, prefix: string): Entry[] =>
  [...view].map(([key, value]) => [`${prefix}${key}`, value, view.revisionOf(key) ?? 0]);

const changeToEntry = ({ key, value, revision }: Change): Entry => [key, value, revision];

const shownCharactersMax = 200;
const show = (value: unknown): string => `${JSON.stringify(value)}`.slice(0, shownCharactersMax);

/** A key that the program believes to hold. */
interface Holding {
  readonly key: string;
  readonly revision: number;
  readonly lost: AbortSignal;
}

export class Observer {
  readonly history: Pick<History, "revision" | "get" | "list" | "listChanges">;
  /** From the first fault on, calls may fail and leases may be lost. */
  hadFault = false;
  readonly fail: (message: string) => void;
  readonly #holdings = new Set<Holding>();
  readonly #laterChecks: (() => void)[] = [];

  constructor(history: Observer["history"], fail: (message: string) => void) {
    this.history = history;
    this.fail = fail;
  }

  onChange({ key, value, revision }: Change): void {
    if (value !== undefined) return;

    for (const holding of this.#holdings) {
      if (holding.key !== key || holding.revision > revision || holding.lost.aborted) continue;
      this.fail(`${key} was deleted before its holder's signal aborted`);
    }
  }

  /**
   * Checks that `lost` aborts before the key is deleted, and only after a fault. The caller passes
   * the signal, because reading the property `lost` checks the deadline, which hides a late timer.
   */
  hold(key: string, revision: number, lost: AbortSignal): Disposable {
    const holding = { key, revision, lost };
    this.#holdings.add(holding);

    return {
      [Symbol.dispose]: () => {
        this.#holdings.delete(holding);
        if (lost.aborted) this.failUnlessFault(`${key} was lost`);
      },
    };
  }

  failUnlessFault(message: string): void {
    if (!this.hadFault) this.fail(`without a fault, ${message}`);
  }

  expect(subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    this.fail(`${subject}: expected ${show(expected)}; received ${show(actual)}`);
  }

  expectUnlessFault(subject: string, actual: unknown, expected: unknown): void {
    if (!this.hadFault) this.expect(subject, actual, expected);
  }

  /** The history may lag behind the program, so the check runs in `finish`. */
  later(check: () => void): void {
    this.#laterChecks.push(check);
  }

  /** Checks that these were the keys of a prefix at a revision. */
  expectKeys(subject: string, entries: readonly Entry[], prefix: string, revision: number): void {
    this.later(() => {
      const stored = this.history.list((key) => key.startsWith(prefix), revision);
      this.expect(`${subject} at revision ${revision}`, entries, stored.map(changeToEntry));
    });
  }

  /** Checks that these were all changes of a prefix, from a revision to that of the last entry. */
  expectChanges(subject: string, entries: readonly Entry[], prefix: string, from: number): void {
    this.later(() => {
      const changes = this.history.listChanges(prefix, from, entries.at(-1)?.[2] ?? 0);
      this.expect(`${subject} from revision ${from}`, entries, changes.map(changeToEntry));
    });
  }

  /** The history must be complete by now. */
  finish(): void {
    for (const check of this.#laterChecks.splice(0)) check();
  }
}
