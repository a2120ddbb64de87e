// Log matching: two logs with the same term at an index agree on everything up to it. Each entry is
// compared when it is saved, with the term of its predecessor. The rest follows by induction.

import { LogIndex, type MemberId, type Term } from "../../base/brand.ts";
import { equalBytes } from "../../base/bytes.ts";
import type { Entry } from "../../raft/types.ts";
import type { LogWrite, RaftLog } from "../../storage/wal/log.ts";
import { Violation } from "./violation.ts";

const name = "logMatching";

interface Known {
  readonly entry: Entry;
  readonly previousTerm: Term | undefined;
  /** Another entry at the same index, with a different term. */
  readonly other: Known | undefined;
}

export class LogMatching {
  /** The entries that any member has saved, by log index. */
  readonly #known: (Known | undefined)[] = [];

  onSave(id: MemberId, { entries }: LogWrite, log: RaftLog): void {
    const [first] = entries;
    if (first === undefined) return;

    let previousTerm = log.term(LogIndex(first.index - 1));
    for (const entry of entries) {
      this.#record(id, entry, previousTerm);
      previousTerm = entry.term;
    }
  }

  #record(id: MemberId, entry: Entry, previousTerm: Term | undefined): void {
    const newest = this.#known[entry.index];
    let known = newest;
    while (known !== undefined && known.entry.term !== entry.term) known = known.other;
    if (known === undefined) {
      this.#known[entry.index] = { entry, previousTerm, other: newest };
      return;
    }

    if (known.previousTerm === previousTerm && hasSameContent(known.entry, entry)) return;
    const place = `${entry.index}@${entry.term}`;
    throw new Violation(name, `m${id} differs from other members at entry ${place}`);
  }
}

/** Compares only the contents of two entries, not their indexes and terms. */
export function hasSameContent(a: Entry, b: Entry): boolean {
  return a === b || (a.kind === b.kind && equalBytes(a.data, b.data));
}
