// What a member remembers about applied entries after its log has discarded them, so that it can
// still compare its history with a peer's (member/agreement). The rows are lists of f64 BE in
// Table.meta:
//
//   "terms"      | term | first index | last index | mark | for each term, oldest first
//   "checksums"  | index | term | checksum | for each entry in which a peer has differed
//
// Members may know different parts of one history, so applying a command must not depend on these
// rows. Data from before 0.9.0 lacks them.
import { asBuffer } from "../../base/bytes.ts";
import { decodeTermMark, noMark } from "../../raft/termMark.ts";
import type { Entry } from "../../raft/types.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import type { Applied } from "../mvcc/savedState.ts";
import type { StageRow } from "./members.ts";

/** Entries that are known to have this term. The term may have more of them. */
export interface TermSpan {
  readonly term: number;
  readonly first: number;
  readonly last: number;
  /** The term's mark, or `noMark` if it has none or its first entry is not known. */
  readonly mark: number;
}

export interface EntryChecksum {
  readonly index: number;
  readonly term: number;
  readonly checksum: number;
}

export const termsMax = 1_024;
const checksumsMax = 8;
const termsKey = Buffer.from("terms");
const checksumsKey = Buffer.from("checksums");

const spanFields = ["term", "first", "last", "mark"] as const;
const checksumFields = ["index", "term", "checksum"] as const;

export class AppliedTerms {
  checksums: readonly EntryChecksum[];
  /** The newest span ends at the applied index, whatever its `last` says. */
  #spans: readonly TermSpan[];
  #hasNewTerm = false;
  #hasNewChecksum = false;

  constructor(engine: Engine, { index, term }: Applied) {
    this.checksums = decodeRecords(engine.get(Table.meta, checksumsKey), checksumFields);
    this.#spans = decodeRecords(engine.get(Table.meta, termsKey), spanFields);
    if (index > 0 && this.#spans.at(-1)?.term !== term) {
      this.#spans = [...this.#spans, { term, first: index, last: index, mark: noMark }];
    }
  }

  /** Returns the spans of all known terms, oldest first. */
  spansUpTo(applied: number): readonly TermSpan[] {
    const newest = this.#spans.at(-1);
    return newest === undefined ? [] : this.#spans.with(-1, { ...newest, last: applied });
  }

  /** Call it for the first applied entry of each term. */
  begin(entry: Entry): void {
    const { term, index } = entry;
    const span = { term, first: index, last: index, mark: decodeTermMark(entry) };
    this.#spans = [...this.spansUpTo(index - 1), span].slice(-termsMax);
    this.#hasNewTerm = true;
  }

  /** @param entry must have been applied. */
  keepChecksum(entry: EntryChecksum): void {
    if (this.checksums.some(({ index }) => index === entry.index)) return;
    this.checksums = [...this.checksums, entry].slice(-checksumsMax);
    this.#hasNewChecksum = true;
  }

  stageChanges(stage: StageRow): void {
    if (this.#hasNewTerm) stage(Table.meta, termsKey, encodeRecords(this.#spans, spanFields));
    if (this.#hasNewChecksum) {
      stage(Table.meta, checksumsKey, encodeRecords(this.checksums, checksumFields));
    }

    this.#hasNewTerm = false;
    this.#hasNewChecksum = false;
  }
}

function encodeRecords<Field extends string>(
  records: readonly Record<Field, number>[],
  fields: readonly Field[],
): Uint8Array {
  const row = Buffer.alloc(8 * fields.length * records.length);
  let offset = 0;
  for (const record of records) {
    for (const field of fields) offset = row.writeDoubleBE(record[field], offset);
  }
  return row;
}

function decodeRecords<Field extends string>(
  row: Uint8Array | undefined,
  fields: readonly Field[],
): readonly Record<Field, number>[] {
  if (row === undefined) return [];

  const bytes = asBuffer(row);
  return Array.from({ length: bytes.length / 8 / fields.length }, (_, i) => {
    const values = fields.map((field, j) => [
      field,
      bytes.readDoubleBE(8 * (i * fields.length + j)),
    ]);
    return Object.fromEntries(values);
  });
}
