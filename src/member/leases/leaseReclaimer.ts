// Ends disposable leases without keys while leases are near their limit. A key that is rewritten
// with a TTL leaves one each time. They are not ended earlier, since a client may still move a key
// with its lease, or revert its deletion.
//
// The command is an ordinary expiry, so that earlier releases can apply it. An expiry also deletes
// keys, so no earlier entry may attach one. Otherwise:
// 1. A put with the lease is in the log, but the leader has not applied it.
// 2. The leader sees no key, and appends the expiry.
// 3. The put is acknowledged, and its key is deleted long before its TTL ends.
//
// The leader therefore reads its entries that are not applied, and appends the expiry directly
// after them. It uses an origin of its own, because its other batches are delayed and repeated.
import { type LeaseId, LogIndex, MemberId, type Term } from "../../base/brand.ts";
import { decodePutRequest, decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { RaftNode } from "../../raft/node.ts";
import { EntryKind } from "../../raft/types.ts";
import type { Applier } from "../../state/apply/applier.ts";
import { forEachUnwrappedCommand } from "../../state/apply/authenticatedCommand.ts";
import { BatchBuilder, CommandKind } from "../../state/apply/command.ts";
import { encodeExpiry } from "../../state/apply/leaseCommands.ts";
import type { GrantedLease } from "../../state/lease/lessor.ts";
import { isDisposableId } from "./disposableIds.ts";

/** The bytes spell "reclaims" in ASCII. */
export const reclaimerId = MemberId(0x7265636c_61696d73n);

/** The leases that one tick examines, and the most that it ends. */
const examinedPerTickMax = 8_192;
const reclaimedPerTickMax = 4_096;
/** The leases that one tick examines if all were in use, since that can last indefinitely. */
export const examinedPerTickMin = 512;
/** With more data that is not applied, the leader waits for a later tick. */
const unappliedBytesMax = 8 << 20;
/** A lease that is not known to have had a key may still await its write for this long. */
export const awaitedWriteMs = 60_000;

export interface LeaseReclaimerParts {
  readonly term: Term;
  readonly raft: Pick<RaftNode, "log" | "propose">;
  readonly state: Applier;
  /** Whether leases are near their limit, and this member can write. */
  readonly isNeeded: () => boolean;
  /** The time since the grant or the last renewal of a lease. */
  readonly ageMs: (lease: GrantedLease) => number;
  readonly requestTurn: () => void;
  /** Called when the expiry has been applied. */
  readonly onSettled: () => void;
}

export class LeaseReclaimer {
  readonly #parts: LeaseReclaimerParts;
  /** Continues over several ticks, from the oldest lease to the newest. */
  #cursor: Iterator<GrantedLease> | undefined;
  /** The leases that were examined since the last unused one. */
  #usedInRow = 0;
  #proposed: { readonly ids: ReadonlySet<LeaseId>; readonly index: LogIndex } | undefined;

  constructor(parts: LeaseReclaimerParts) {
    this.#parts = parts;
  }

  /** Whether the expiry of the lease is in the log, so that it must not be renewed. */
  has(id: LeaseId): boolean {
    return this.#proposed?.ids.has(id) === true;
  }

  tick(): void {
    const { state, isNeeded, onSettled } = this.#parts;
    if (this.#proposed !== undefined) {
      if (state.applied < this.#proposed.index) return;
      this.#proposed = undefined;
      onSettled();
    }

    if (isNeeded()) this.#reclaim();
    else this.#cursor = undefined;
  }

  #reclaim(): void {
    const { term, raft, state, requestTurn } = this.#parts;
    const unused = this.#takeUnused();
    if (unused.length === 0) return;

    const awaited = this.#findLeasesOfUnappliedPuts();
    if (awaited === undefined) return;
    const ids = unused.filter((id) => !awaited.has(id));
    if (ids.length === 0) return;

    const batch = new BatchBuilder();
    batch.add(CommandKind.leaseExpire, encodeExpiry({ term, seen: state.applied, ids }));
    const sequence = (state.lastBatchOf(reclaimerId)?.sequence ?? 0) + 1;
    const data = batch.finish({ member: reclaimerId, incarnation: 1, sequence });
    if (raft.propose([data]) !== "accepted") return;

    this.#proposed = { ids: new Set(ids), index: raft.log.last };
    requestTurn();
  }

  #takeUnused(): readonly LeaseId[] {
    const { lessor } = this.#parts.state;
    const ids: LeaseId[] = [];
    this.#cursor ??= lessor.all()[Symbol.iterator]();
    const examinedMax = this.#usedInRow < lessor.count ? examinedPerTickMax : examinedPerTickMin;

    for (let i = 0; i < examinedMax && ids.length < reclaimedPerTickMax; i++) {
      const next = this.#cursor.next();
      if (next.done) {
        this.#cursor = undefined;
        break;
      }

      const { id } = next.value;
      this.#usedInRow++;
      if (lessor.hasKeys(id) || !isDisposableId(id)) continue;
      if (lessor.hasHadKeys(id) || this.#parts.ageMs(next.value) >= awaitedWriteMs) ids.push(id);
    }

    if (ids.length > 0) this.#usedInRow = 0;
    return ids;
  }

  /** @returns undefined if there are too many entries to read. */
  #findLeasesOfUnappliedPuts(): ReadonlySet<LeaseId> | undefined {
    const { raft, state } = this.#parts;
    const from = LogIndex(state.applied + 1);
    const to = LogIndex(raft.log.last + 1);
    const entries = from < to ? raft.log.entries({ from, to, bytesMax: unappliedBytesMax }) : [];
    if (entries.length < to - from) return undefined;

    const ids = new Set<LeaseId>();
    for (const { kind, data } of entries) {
      if (kind !== EntryKind.normal) continue;
      forEachUnwrappedCommand(data, (command, start, end) => {
        addLeasesOfCommand(ids, command, data.subarray(start, end));
      });
    }
    return ids;
  }
}

function addLeasesOfCommand(ids: Set<LeaseId>, kind: CommandKind, body: Uint8Array): void {
  if (kind === CommandKind.put) {
    const request = decodePutRequest(body);
    if (!(request instanceof Malformed)) ids.add(request.lease);
  } else if (kind === CommandKind.txn) {
    const request = decodeTxnRequest(body);
    if (!(request instanceof Malformed)) addLeasesOfOp(ids, { kind: "txn", request });
  }
}

function addLeasesOfOp(ids: Set<LeaseId>, op: RequestOp): void {
  if (op.kind === "put") ids.add(op.request.lease);
  if (op.kind !== "txn") return;
  for (const inner of [...op.request.success, ...op.request.failure]) addLeasesOfOp(ids, inner);
}
