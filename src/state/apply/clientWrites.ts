// Whether clients have changed the state since the cluster was created, imported, restored or
// converted. Members of different histories use it to decide which one continues
// (member/agreement/verdict.ts).
//
//   Table.meta  "baseline"  →  | revision f64 BE |
//
// The baseline is the revision that a restored cluster has reached without clients, through its
// opening entry and expired leases. It is 0 after a client's change that has no revision. Releases
// before 0.11.0 do not maintain the row; then every change of the revision counts as a client's.
import { asBuffer } from "../../base/bytes.ts";
import { isBackupLeaseId } from "../../protocol/backupWatch.ts";
import { decodeLeaseGrantRequest } from "../../protocol/proto/leaseCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import { AuthAction } from "../auth/changes.ts";
import { forEachUnwrappedCommand } from "./authenticatedCommand.ts";
import { CommandKind } from "./command.ts";
import type { StageRow } from "./members.ts";
import type { RestoredState } from "./restoredState.ts";

const rowKey = Buffer.from("baseline");
const emptyRevision = 1;

/** Members also propose these on their own, and none of them stores data of a client. */
const maintenanceKinds: readonly CommandKind[] = [
  CommandKind.compact,
  CommandKind.leaseCheckpoint,
  CommandKind.leaseExpire,
  CommandKind.memberPublish,
  CommandKind.alarm,
  CommandKind.verifyRestore,
  CommandKind.raiseRevision,
  CommandKind.quotaCounts,
  CommandKind.fence,
  CommandKind.fenceAcknowledgement,
];

export function hasClientCommand(batch: Uint8Array): boolean {
  let isFound = false;
  forEachUnwrappedCommand(batch, (kind, from, to) => {
    if (isClientCommand(kind, batch.subarray(from, to))) isFound = true;
  });
  return isFound;
}

/** Tools that only read also log in, and a backup keeps a lease. */
function isClientCommand(kind: CommandKind, body: Uint8Array): boolean {
  if (kind === CommandKind.auth) {
    return body[0] !== AuthAction.logIn && body[0] !== AuthAction.renew;
  }
  if (kind === CommandKind.leaseGrant) {
    const request = decodeLeaseGrantRequest(body);
    return request instanceof Malformed || !isBackupLeaseId(request.id);
  }
  return !maintenanceKinds.includes(kind);
}

export class ClientWrites {
  readonly #isRestored: boolean;
  readonly #stage: StageRow;
  #baseline: number;

  constructor(engine: Engine, restored: RestoredState | undefined, stage: StageRow) {
    const row = engine.get(Table.meta, rowKey);
    this.#isRestored = restored !== undefined;
    this.#stage = stage;
    this.#baseline = row ? asBuffer(row).readDoubleBE(0) : (restored?.revision ?? emptyRevision);
  }

  /** Whether clients have written, given the current revision. */
  existAt(revision: number): boolean {
    return revision > this.#baseline;
  }

  /** The opening entry has completed a conversion, or raised the revision of a restore. */
  onOpened(revision: number): void {
    this.#setBaseline(revision);
  }

  onLeasesExpired({ before, after }: { readonly before: number; readonly after: number }): void {
    if (!this.existAt(before)) this.#setBaseline(after);
  }

  /** A client has changed users, settings or leases. */
  onChangeWithoutRevision(): void {
    this.#setBaseline(0);
  }

  #setBaseline(revision: number): void {
    if (!this.#isRestored || revision === this.#baseline) return;

    this.#baseline = revision;
    const value = Buffer.alloc(8);
    value.writeDoubleBE(revision);
    this.#stage(Table.meta, rowKey, value);
  }
}
