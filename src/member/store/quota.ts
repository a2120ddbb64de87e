// Keeps the store within its quota (the setting storage-quota). As in etcd, a member without free
// space raises the alarm NOSPACE through the log, and all members then reject requests that need
// space. Unlike in etcd, free pages count as free space, and the alarm ends when there is enough of
// it again.
import type { MemberId } from "../../base/brand.ts";
import { type EtcdError, errNoSpace } from "../../base/errors.ts";
import type { Clock, Log } from "../../base/ports.ts";
import type { QuotaSettings } from "../settings.ts";
import { sampleIntervalMs } from "./growth.ts";
import { isReached, type SpaceLimit } from "./spaceLimits.ts";

/**
 * etcd's default quota. Without a quota, a warning is logged when the store reaches this size, and
 * each time it doubles.
 */
const sizeWarningBytes = 2 ** 31;
/** How many calls may wait until the alarm is active. More are rejected at once. */
export const rejectedMax = 10_000;

export interface QuotaParts {
  readonly self: MemberId;
  readonly clock: Clock;
  readonly log: Log;
  /** Size of the used pages of the store. */
  readonly storeBytes: () => number;
  /** Applied bytes that are not written to the store yet. */
  readonly unflushedBytes: () => number;
  /** Members with an active NOSPACE alarm. */
  readonly raised: () => readonly MemberId[];
  /** Whether the alarm has another cause, so that it must not end (memoryAlarm.ts). */
  readonly isHeld?: () => boolean;
  /** Whether the member was removed from the cluster, and this one must end its alarms. */
  readonly isOrphaned: (member: MemberId) => boolean;
  /**
   * Proposes to start or end an alarm NOSPACE.
   * @param done called once.
   */
  readonly setAlarm: (
    alarm: { readonly member: MemberId; readonly isOn: boolean },
    done: (error: EtcdError | undefined) => void,
  ) => void;
}

export class Quota {
  /** Up to this many used bytes will soon be free, and so reject no write (autoDefragment.ts). */
  reclaimableBytes = 0;
  readonly #settings: QuotaSettings;
  readonly #parts: QuotaParts;

  #storeBytes: number;
  #lastCheckMs: number;
  #sizeWarningBytes = sizeWarningBytes;
  #isAlarmChangePending = false;
  /** Whether the alarm is from an earlier quota, while there is none now. */
  #isAlarmOutdated: boolean;
  /** Rejections that wait until the alarm is active, so that the rejected clients can see it. */
  readonly #rejected: (() => void)[] = [];

  constructor(settings: QuotaSettings, parts: QuotaParts) {
    this.#settings = settings;
    this.#parts = parts;
    this.#storeBytes = parts.storeBytes();
    this.#lastCheckMs = parts.clock.nowMs();
    this.#isAlarmOutdated = !this.#hasQuota && this.#clearsAutomatically && this.#isRaised;
  }

  get limit(): SpaceLimit {
    return { name: "quota", bytes: this.#settings.bytes, usedBytes: this.#usedBytes };
  }

  /** Whether the store has space for a request of `bytes`. */
  hasSpace(bytes: number): boolean {
    return this.#usedBytes - this.reclaimableBytes + bytes < this.#settings.bytes;
  }

  /**
   * Rejects a request for which there is no space.
   * @param reject called once, within the call or when the alarm is active.
   */
  reject(reject: (error: EtcdError) => void): void {
    // Do not raise the alarm if only this request is too large for the free space.
    const isTooLarge = this.#clearsAutomatically && this.#isBelowRecoveryShare;
    if (isTooLarge || this.#isRaised || this.#rejected.length >= rejectedMax) {
      reject(errNoSpace);
      return;
    }

    this.#rejected.push(() => reject(errNoSpace));
    this.#proposeAlarm(true);
  }

  /** Called when the quota may have been set, changed or removed. */
  onSettingsChanged(): void {
    this.onWritten();
    this.onReleased();
  }

  /** Called when a cause of the alarm has ended. */
  onReleased(): void {
    this.#isAlarmOutdated = !this.#hasQuota && this.#clearsAutomatically;
  }

  /** Called when the store has changed. */
  onWritten(): void {
    if (this.#hasQuota) this.#storeBytes = this.#parts.storeBytes();
  }

  tick(): void {
    const nowMs = this.#parts.clock.nowMs();
    if (nowMs - this.#lastCheckMs >= sampleIntervalMs) this.#check(nowMs);

    if (!this.#hasQuota) {
      this.#isAlarmOutdated &&= this.#isRaised || this.#isAlarmChangePending;
      if (this.#isAlarmOutdated) this.#proposeAlarm(false);
    } else if (!this.#isRaised) {
      if (!this.hasSpace(0)) this.#proposeAlarm(true);
    } else if (this.#clearsAutomatically && this.#isBelowRecoveryShare) {
      this.#proposeAlarm(false);
    }

    if (this.#clearsAutomatically) this.#clearOrphanedAlarms();
  }

  /** Called when the member stops. */
  rejectAll(): void {
    for (const reject of this.#rejected.splice(0)) reject();
  }

  get #hasQuota(): boolean {
    return this.#settings.bytes !== Number.POSITIVE_INFINITY;
  }

  get #usedBytes(): number {
    return this.#storeBytes + this.#parts.unflushedBytes();
  }

  get #isBelowRecoveryShare(): boolean {
    return !isReached(this.limit, true);
  }

  get #clearsAutomatically(): boolean {
    return this.#settings.isManual !== true;
  }

  get #isRaised(): boolean {
    return this.#parts.raised().includes(this.#parts.self);
  }

  #proposeAlarm(isOn: boolean): void {
    if (this.#isAlarmChangePending || (!isOn && this.#parts.isHeld?.() === true)) return;

    this.#isAlarmChangePending = true;
    const { self: member, log, setAlarm } = this.#parts;
    setAlarm({ member, isOn }, (error) => {
      this.#isAlarmChangePending = false;
      if (error === undefined && !isOn) this.#isAlarmOutdated = false;

      const numbers = { quota: this.#settings.bytes, used: this.#usedBytes };
      // Without a leader, writes are impossible anyway. A later tick tries again.
      if (error !== undefined) {
        log.debug("failed to update the NOSPACE alarm", { why: error.message });
      } else if (isOn) {
        log.warn("database space exceeded: raised the NOSPACE alarm", numbers);
      } else {
        log.warn("database is below its quota: cleared the NOSPACE alarm", numbers);
      }
      this.rejectAll();
    });
  }

  /** Ends the alarms of removed members, which cannot end them. */
  #clearOrphanedAlarms(): void {
    if (this.#isAlarmChangePending) return;
    const member = this.#parts.raised().find(this.#parts.isOrphaned);
    if (member === undefined) return;

    this.#isAlarmChangePending = true;
    this.#parts.setAlarm({ member, isOn: false }, () => {
      this.#isAlarmChangePending = false;
    });
  }

  #check(nowMs: number): void {
    this.#lastCheckMs = nowMs;
    this.#storeBytes = this.#parts.storeBytes();
    if (!this.#hasQuota) this.#warnAboutSize(this.#usedBytes);
  }

  #warnAboutSize(usedBytes: number): void {
    if (usedBytes < this.#sizeWarningBytes) return;
    while (this.#sizeWarningBytes <= usedBytes) this.#sizeWarningBytes *= 2;
    this.#parts.log.warn("the database is growing, and --quota-backend-bytes does not limit it", {
      used: usedBytes,
    });
  }
}
