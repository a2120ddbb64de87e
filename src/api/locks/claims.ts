// The claims (claim.ts) of one member, for all users. It follows the claims of other members,
// removes what failed calls have written, and ends the waiting calls before the member stops.

import type { LeaseId } from "../../base/brand.ts";
import { equalBytes, toLatin1 } from "../../base/bytes.ts";
import { type Log, silentLog } from "../../base/ports.ts";
import { callTagMin, exactAttemptsMax } from "../../base/queueKeys.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { defaultRequestLimits } from "../../base/requestLimits.ts";
import type { MemberService, TxnObserver } from "../../member/service.ts";
import { CompareResult, type TxnRequest } from "../../protocol/proto/kv.ts";
import { rowCreateRevision, rowModRevision } from "../../protocol/proto/row.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { internalCaller } from "../../state/auth/access.ts";
import { Claim } from "./claim.ts";
import { type Attempt, Cleanup, type CleanupParts, type CleanupStep } from "./cleanup.ts";
import { isCreated, isUnchanged, QueueCommands } from "./queueCommands.ts";
import { QueueReader } from "./queueReader.ts";

export interface ClaimsOptions {
  readonly log?: Log | undefined;
  readonly setTimer?: (run: () => void, ms: number) => void;
}

export class Claims implements TxnObserver {
  /** The calls that have not ended, or whose cleanup has not. */
  readonly calls = new Set<{ stop(): void }>();
  /** This view skips permissions, or the key of a caller who lost access would block the queue. */
  readonly #member: MemberService;
  readonly #commands: QueueCommands;
  readonly #reader: QueueReader;
  readonly #cleanupParts: CleanupParts;
  readonly #byKey = new Map<string, Claim>();
  #isStopping = false;

  constructor(member: MemberService, options: ClaimsOptions = {}) {
    const { log = silentLog, setTimer = (run, ms) => setTimeout(run, ms).unref() } = options;
    const limits = { ...defaultRequestLimits, requestBytesMax: Number.POSITIVE_INFINITY };
    this.#member = member.as(internalCaller);
    this.#commands = new QueueCommands(this.#member, new Writer(), limits);
    this.#reader = new QueueReader(this.#member);
    this.#cleanupParts = {
      member: this.#member,
      log: new RateLimitedLog(log, member.times),
      setTimer,
    };
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Rejects the waiting calls and all later ones. Their keys are removed when `calls` is empty. */
  stop(): void {
    this.#isStopping = true;
    for (const call of [...this.calls]) call.stop();
  }

  /** Called before a call proposes to create its key. */
  join(name: Uint8Array, key: Uint8Array): Claim {
    let claim = this.#byKey.get(toLatin1(key));
    if (claim === undefined) {
      claim = new Claim(this.#reader, name, key, this.#member.leases.pickId());
      this.#byKey.set(toLatin1(key), claim);
      this.#member.txnObservers.add(this);
    }

    claim.calls++;
    return claim;
  }

  /** The last call deletes the key, if the claim allows it. `done` may be called synchronously. */
  leave(claim: Claim, done: () => void): void {
    claim.calls--;
    if (claim.calls > 0 || claim.isWithdrawing) {
      done();
      return;
    }

    claim.isWithdrawing = true;
    const step: CleanupStep = (attempt, attempts) => {
      if (claim.calls !== 0) return false;
      return this.#withdraw(claim, attempt, attempts);
    };
    this.#repeat(step, () => {
      claim.isWithdrawing = false;
      if (claim.calls === 0) this.#byKey.delete(toLatin1(claim.key));
      if (this.#byKey.size === 0) this.#member.txnObservers.delete(this);
      done();
    });
  }

  /** Revokes the lease that was granted for a failed call. */
  revoke(lease: LeaseId, done: () => void): void {
    this.#repeat((attempt) => {
      const exists = this.#member.leases.exists(lease);
      if (exists) this.#commands.revoke(lease, attempt);
      return exists;
    }, done);
  }

  onTxn({ compare, success, failure }: TxnRequest, revision: number): void {
    const op = success.at(-1);
    if (op?.kind !== "put" && op?.kind !== "deleteRange") return;
    const claim = this.#byKey.get(toLatin1(op.request.key));
    if (claim === undefined || failure.some(({ kind }) => kind !== "range")) return;

    let tag: number | undefined;
    let isExact = false;
    let isNew = false;
    for (const { key, result, operand } of compare) {
      if (!equalBytes(key, claim.key)) continue;
      if (result === CompareResult.equal) {
        isExact ||= operand?.kind === "mod";
        isNew ||= operand?.kind === "create" && operand.value === 0;
      } else if (result === CompareResult.notEqual && operand?.kind === "mod") {
        if (operand.value >= callTagMin) tag = operand.value;
      }
    }

    if (op.kind === "deleteRange") {
      if (tag !== undefined) claim.withdrawnRevision = revision;
    } else if (isNew && tag === claim.tag) {
      claim.onCreated(revision);
    } else if (isExact || tag !== undefined) {
      claim.onClaimed(tag, revision);
    }
  }

  onReplaced(lastRevision: number): void {
    for (const claim of this.#byKey.values()) claim.onReplaced(lastRevision);
  }

  #withdraw(claim: Claim, attempt: Attempt, attempts: number): boolean {
    const { name, key, isUncertain } = claim;
    const row = claim.surrender();
    if (row === undefined && !isUncertain) return false;

    // Without a row, the command changes nothing. Once it is applied, no earlier one can follow.
    let conditions = [isUnchanged(key, row ? rowModRevision(row) : 0)];
    if (row !== undefined && attempts >= exactAttemptsMax) {
      const createRevision = rowCreateRevision(row);
      const ahead = this.#reader.findPredecessor(name, createRevision);
      if (ahead !== undefined) conditions = [isCreated({ key, createRevision }), isCreated(ahead)];
    }

    claim.isUncertain = false;
    this.#commands.withdraw(claim, conditions, {
      onDone: attempt.onDone,
      onRejected: (error) => {
        claim.isUncertain ||= isUncertain;
        attempt.onRejected(error);
      },
    });
    return true;
  }

  #repeat(step: CleanupStep, done: () => void): void {
    new Cleanup(this.#cleanupParts, step, done).start();
  }
}
