// Raises and clears the alarm NOSPACE, as `planAlarm` decides. As in etcd, a member raises it through
// the log, and all members then reject requests that need space. Unlike in etcd, it ends when there
// is enough space again.
import type { MemberId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Log } from "../../base/ports.ts";
import { type IndexLimit, indexRemedy } from "./indexLimit.ts";
import type { Quota } from "./quota.ts";
import { type AlarmChange, planAlarm } from "./writePolicy.ts";

/** How many calls may wait until the alarm is active. More are rejected at once. */
export const waitersMax = 10_000;

export interface NoSpaceAlarmParts {
  readonly self: MemberId;
  readonly log: Log;
  readonly quota: Pick<Quota, "limit">;
  readonly index: Pick<IndexLimit, "limit" | "isFull" | "stopsWrites" | "wasNearlyFull">;
  /** The members in whose name the alarm is active. */
  readonly raised: () => readonly MemberId[];
  /** Whether the member was removed from the cluster, and this one must end its alarms. */
  readonly isOrphaned: (member: MemberId) => boolean;
  /**
   * Proposes to start or end the alarm.
   * @param done called once.
   */
  readonly setAlarm: (
    alarm: { readonly member: MemberId; readonly isOn: boolean },
    done: (error: EtcdError | undefined) => void,
  ) => void;
}

export class NoSpaceAlarm {
  readonly #parts: NoSpaceAlarmParts;
  #isChangePending = false;
  #isInherited: boolean;
  readonly #waiters: (() => void)[] = [];

  constructor(parts: NoSpaceAlarmParts) {
    this.#parts = parts;
    this.#isInherited = this.isRaised;
  }

  /** Whether the alarm is active in this member's name. */
  get isRaised(): boolean {
    return this.#parts.raised().includes(this.#parts.self);
  }

  /**
   * Raises the alarm for a write that exceeds the quota.
   * @param done called once: when its client can see the alarm, or raising it has failed.
   */
  raise(done: () => void): void {
    if (this.isRaised || this.#waiters.length >= waitersMax) {
      done();
      return;
    }

    this.#waiters.push(done);
    this.#change("raiseForQuota");
  }

  /** No write is checked against the limit of the index, so this alarm cannot wait for a tick. */
  onIndexChecked(): void {
    if (this.#parts.index.stopsWrites && !this.isRaised) this.#change("raiseForIndex");
  }

  /** Called when the quota may have been set, changed or removed. */
  onSettingsChanged(): void {
    this.#isInherited = true;
  }

  tick(): void {
    const { quota, index, raised, isOrphaned } = this.#parts;
    const { isRaised } = this;
    const { limit } = quota;
    this.#isInherited &&= isRaised || this.#isChangePending;

    const change = planAlarm({ quota: limit, index, isRaised, isInherited: this.#isInherited });
    if (change !== undefined) this.#change(change);

    const orphan = limit.isManual ? undefined : raised().find(isOrphaned);
    if (orphan !== undefined) this.#propose({ member: orphan, isOn: false }, () => {});
  }

  /** Called when the member stops. */
  releaseWaiters(): void {
    for (const done of this.#waiters.splice(0)) done();
  }

  #change(change: AlarmChange): void {
    this.#propose({ member: this.#parts.self, isOn: change !== "clear" }, () => {
      if (change === "clear") this.#isInherited = false;
      this.#logChange(change);
    });
  }

  #propose(alarm: { member: MemberId; isOn: boolean }, onApplied: () => void): void {
    if (this.#isChangePending) return;

    this.#isChangePending = true;
    this.#parts.setAlarm(alarm, (error) => {
      this.#isChangePending = false;
      // Without a leader, writes are impossible anyway. A later tick tries again.
      if (error === undefined) onApplied();
      else this.#parts.log.debug("failed to update the NOSPACE alarm", { why: error.message });
      this.releaseWaiters();
    });
  }

  #logChange(change: AlarmChange): void {
    const { log, index } = this.#parts;
    if (change === "raiseForIndex") {
      const { usedBytes: used, bytes: limit } = index.limit;
      const fields = { used, limit, remedy: indexRemedy };
      log.warn("no memory is left for the index of keys: raised the NOSPACE alarm", fields);
      return;
    }

    const { usedBytes: used, bytes: quota } = this.#parts.quota.limit;
    const message =
      change === "clear"
        ? "database is below its quota: cleared the NOSPACE alarm"
        : "database space exceeded: raised the NOSPACE alarm";
    log.warn(message, { quota, used });
  }
}
