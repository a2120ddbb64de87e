// An applier over a memory engine, fed with commands as they stand in the log.

import { LeaseId, LogIndex, MemberId, noLease, Term } from "../../../src/base/brand.ts";
import { emptyBytes, toLatin1 } from "../../../src/base/bytes.ts";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
} from "../../../src/protocol/proto/encodeRequests.ts";
import { decodeKeyValue } from "../../../src/protocol/proto/keyValue.ts";
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../../src/protocol/proto/kv.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../../src/protocol/proto/leaseCodec.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { type Entry, EntryKind } from "../../../src/raft/types.ts";
import { Applier, type ApplierOptions } from "../../../src/state/apply/applier.ts";
import { BatchBuilder, type BatchOrigin, CommandKind } from "../../../src/state/apply/command.ts";
import {
  type Checkpoints,
  type Expiry,
  encodeCheckpoints,
  encodeExpiry,
} from "../../../src/state/apply/leaseCommands.ts";
import type { OpOutcome, Outcome } from "../../../src/state/apply/outcome.ts";
import type { LeaseIndex } from "../../../src/state/mvcc/leases.ts";
import type { HeldRows } from "../../../src/state/mvcc/queries/rowSource.ts";
import { encodeMessage } from "../../support/messages.ts";
import { bytes, Disk } from "../mvcc/support.ts";

export interface Command {
  readonly kind: CommandKind;
  readonly body: Uint8Array;
}

const writer = new Writer();
const owned = (body: Uint8Array): Uint8Array => Uint8Array.from(body);

type PutFields = Partial<Omit<PutRequest, "key" | "value" | "lease">> & { lease?: bigint };

export const putOf = (key: string, value = "", fields: PutFields = {}): PutRequest => ({
  key: bytes(key),
  value: bytes(value),
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
  ...fields,
  lease: fields.lease ? LeaseId(fields.lease) : noLease,
});
export const deleteOf = (key: string, end = "", prevKv = false): DeleteRangeRequest => ({
  key: bytes(key),
  rangeEnd: bytes(end),
  prevKv,
});
export const rangeOf = (
  key: string,
  end = "",
  fields: Partial<RangeRequest> = {},
): RangeRequest => ({
  key: bytes(key),
  rangeEnd: bytes(end),
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
  ...fields,
});
export const txnOf = (
  compare: readonly Compare[],
  success: readonly RequestOp[],
  failure: readonly RequestOp[] = [],
): TxnRequest => ({ compare, success, failure });

export const op = {
  put: (...args: Parameters<typeof putOf>): RequestOp => ({
    kind: "put",
    request: putOf(...args),
  }),
  delete: (...args: Parameters<typeof deleteOf>): RequestOp => ({
    kind: "deleteRange",
    request: deleteOf(...args),
  }),
  range: (...args: Parameters<typeof rangeOf>): RequestOp => ({
    kind: "range",
    request: rangeOf(...args),
  }),
  txn: (...args: Parameters<typeof txnOf>): RequestOp => ({
    kind: "txn",
    request: txnOf(...args),
  }),
};

export function compareOf(
  key: string,
  fields: { target: number; result: number; operand?: Compare["operand"]; end?: string },
): Compare {
  const { target, result, operand, end } = fields;
  return { key: bytes(key), rangeEnd: end ? bytes(end) : emptyBytes, target, result, operand };
}

export const command = {
  put: (...args: Parameters<typeof putOf>): Command => ({
    kind: CommandKind.put,
    body: owned(encodePutRequest(writer, putOf(...args))),
  }),
  delete: (...args: Parameters<typeof deleteOf>): Command => ({
    kind: CommandKind.deleteRange,
    body: owned(encodeDeleteRangeRequest(writer, deleteOf(...args))),
  }),
  txn: (...args: Parameters<typeof txnOf>): Command => ({
    kind: CommandKind.txn,
    body: owned(encodeTxnRequest(writer, txnOf(...args))),
  }),
  compact: (revision: number): Command => ({
    kind: CommandKind.compact,
    body: owned(encodeCompactionRequest(writer, { revision, physical: false })),
  }),
  grant: (id: bigint, ttlSec: number): Command => ({
    kind: CommandKind.leaseGrant,
    body: owned(encodeLeaseGrantRequest(writer, { id: LeaseId(id), ttlSec })),
  }),
  revoke: (id: bigint): Command => ({
    kind: CommandKind.leaseRevoke,
    body: owned(encodeLeaseIdRequest(writer, { id: LeaseId(id) })),
  }),
  alarm: (fields: { action: number; alarm: number; memberID: string }): Command => ({
    kind: CommandKind.alarm,
    body: encodeMessage("AlarmRequest", fields),
  }),
  downgrade: (action: number, version = ""): Command => ({
    kind: CommandKind.downgrade,
    body: encodeMessage("DowngradeRequest", { action, version }),
  }),
  expire: (expiry: Expiry): Command => ({
    kind: CommandKind.leaseExpire,
    body: encodeExpiry(expiry),
  }),
  checkpoint: (checkpoints: Checkpoints): Command => ({
    kind: CommandKind.leaseCheckpoint,
    body: encodeCheckpoints(checkpoints),
  }),
};

/** Leases that exist; attachments are for the store's own tests. */
export const leasesOf = (...ids: readonly bigint[]): LeaseIndex => ({
  bind() {},
  attachedCount: 0,
  exists: (lease) => ids.includes(lease),
  attach() {},
  leaseOf: () => undefined,
  detach() {},
});

export function batchOf(commands: readonly Command[], origin: BatchOrigin): Uint8Array {
  const builder = new BatchBuilder();
  for (const { kind, body } of commands) builder.add(kind, body);
  return builder.finish(origin);
}

/** One member's state machine with its disk and the log that it was fed. */
export class Machine {
  readonly disk = new Disk();
  readonly log: Entry[] = [];
  readonly #options: ApplierOptions;
  applier: Applier;
  /** Of the entries to come. */
  term = Term(1);
  #sequence = 0;

  constructor(options: ApplierOptions = {}) {
    this.#options = options;
    this.applier = Applier.open(this.disk.engine, options);
  }

  /** Appends one batch to the log and applies it. */
  apply(...commands: readonly Command[]): readonly Outcome[] {
    const origin = { member: MemberId(1n), incarnation: 1, sequence: ++this.#sequence };
    return this.applyEntry(batchOf(commands, origin)) ?? [];
  }

  /** The one outcome of the one command. */
  do(one: Command): Outcome {
    const [outcome] = this.apply(one);
    if (outcome === undefined) throw new Error("no outcome");
    return outcome;
  }

  applyEntry(data: Uint8Array, wanted = true): readonly Outcome[] | undefined {
    const entry: Entry = {
      term: this.term,
      index: LogIndex(this.log.length + 1),
      kind: EntryKind.normal,
      data,
    };
    this.log.push(entry);
    return this.applier.apply(entry, wanted);
  }

  submit(): void {
    const batch = this.applier.takeBatch();
    if (batch !== undefined) this.disk.engine.submit(batch, () => this.applier.batchWritten());
  }

  flush(): void {
    this.submit();
    this.disk.complete();
  }

  /** Crashes and applies the log again, as a member does at boot. */
  restart(): void {
    this.disk.crash();
    this.applier = Applier.open(this.disk.engine, this.#options);
    for (const entry of this.log) this.applier.apply(entry, false);
  }
}

/** A row as text: key=value created/modified/version, and the lease if there is one. */
export function showRow(row: Uint8Array): string {
  const pair = decodeKeyValue(row);
  if (pair instanceof Malformed) throw new Error(pair.reason);
  const lease = pair.lease === noLease ? "" : ` lease ${pair.lease}`;
  const numbers = `${pair.createRevision}/${pair.modRevision}/${pair.version}`;
  return `${toLatin1(pair.key)}=${toLatin1(pair.value)} ${numbers}${lease}`;
}

const heldResults = new WeakMap<HeldRows, readonly Uint8Array[]>();

/** Reads the rows in the smallest steps, and releases them. */
function readHeld(held: HeldRows | undefined): readonly Uint8Array[] | undefined {
  if (held === undefined || heldResults.has(held)) return held && heldResults.get(held);
  const rows: Uint8Array[] = [];
  while (held.steps.step({ keys: held.keysPerStep ?? 1, rows: 1, bytes: 1 }, rows));
  held.release();
  heldResults.set(held, rows);
  return rows;
}

/** An outcome as text, revision in front. */
export function show(outcome: Outcome | OpOutcome): string {
  switch (outcome.kind) {
    case "put": {
      const row = outcome.prevRow ?? readHeld(outcome.held)?.[0];
      return `@${outcome.revision} put${row ? ` was ${showRow(row)}` : ""}`;
    }
    case "deleteRange": {
      const rows = (readHeld(outcome.held) ?? outcome.prevRows)
        .map((row) => ` ${showRow(row)}`)
        .join(",");
      return `@${outcome.revision} deleted ${outcome.deleted}${rows}`;
    }
    case "range": {
      const rows = (readHeld(outcome.held) ?? outcome.rows).map(showRow).join(", ");
      return `@${outcome.revision} [${rows}] of ${outcome.count}${outcome.more ? " more" : ""}`;
    }
    case "txn": {
      const results = outcome.results.map(show).join("; ");
      return `@${outcome.revision} ${outcome.succeeded ? "then" : "else"} {${results}}`;
    }
    case "compact":
      return `@${outcome.revision} compacted`;
    case "leaseGrant":
      return `@${outcome.revision} granted ${outcome.id} for ${outcome.ttlSec}`;
    case "leaseDuty":
      return `@${outcome.revision} duty ${outcome.inTerm ? "done" : "of another term"}`;
    case "rejected":
      return `rejected ${outcome.error.code} ${outcome.error.message}`;
    default:
      return `@${outcome.revision} ${outcome.kind}`;
  }
}
