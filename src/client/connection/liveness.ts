// Measures how long the member of one connection has been silent, in checks and in heartbeats.
import { type ConnectFailure, createFailure } from "../../net/connectFailure.ts";
import { heartbeatMs } from "../../protocol/batch/callBatch.ts";
import { quietTimer, realTime } from "../platform.ts";
import type { Transport } from "./transport.ts";

/** The connection counts as lost after this many of the member's heartbeats are missing. */
const missedHeartbeatsMax = 3;
/** A member is probed after this many checks without activity. */
const quietChecksMax = 2;
/** It is silent after this many, which take `idleTimeoutMs`. */
export const checksPerSilence = 5;

interface MeasuredConnection {
  readonly isBusy: boolean;
  readonly wasOpen: boolean;
  readonly acceptsCalls: boolean;
  readonly health: { probe(): Promise<void> };
  calls(): Iterable<{ readonly attempts: number }>;
  onClose(failure: ConnectFailure): void;
}

export class Liveness {
  /** The checks since the last activity, while calls or streams were open. */
  quietChecks = 0;
  activityMs = 0;

  readonly #connection: MeasuredConnection;
  /** The transport, once the connection has opened. */
  #transport: Transport | undefined;
  #progress = 0;
  /** A browser reports no progress for what it receives. */
  #receivedBatchBytes = 0;
  /** The values of `#transferredBytes` at the last two checks. */
  #bytesAtLastCheck = 0;
  #bytesAtEarlierCheck = 0;
  /** The checks since the program first used the connection. */
  #checkCount = 0;
  #wasUsed = false;
  #wasSilent = false;
  /** Whether it succeeds a silent connection, which may only have been receiving a long message. */
  #followsSilence = false;
  /** Whether a read was repeated here after the member's last response. */
  #isRepeatUnconfirmed = false;
  #heartbeatTimer: { stop(): void } | undefined;
  #missedHeartbeats = 0;

  constructor(connection: MeasuredConnection) {
    this.#connection = connection;
  }

  /** Whether the member has not even responded to a probe while calls or streams are open. */
  get isSilent(): boolean {
    return this.#wasSilent || this.quietChecks >= checksPerSilence;
  }

  get isProbeOverdue(): boolean {
    return this.quietChecks > quietChecksMax;
  }

  get hidesProgress(): boolean {
    return this.#transport?.hidesProgress === true;
  }

  /** About the bytes that the connection has carried in the last one or two periods of checks. */
  get recentBytes(): number {
    return Math.abs(this.#transferredBytes - this.#bytesAtEarlierCheck);
  }

  get #transferredBytes(): number {
    return this.hidesProgress ? this.#receivedBatchBytes : (this.#transport?.progress() ?? 0);
  }

  /**
   * Must be called at regular intervals while the connection is busy.
   * @returns true once, when the member starts to count as silent.
   */
  check(): boolean {
    const { isBusy, wasOpen } = this.#connection;
    const progress = this.#transport?.progress() ?? 0;
    const hasProgress = progress !== this.#progress;
    this.#progress = progress;
    this.#bytesAtEarlierCheck = this.#bytesAtLastCheck;
    this.#bytesAtLastCheck = this.#transferredBytes;
    if (hasProgress || (this.isSilent && !isBusy)) this.quietChecks = 0;

    if (wasOpen && this.#wasUsed) this.#checkCount++;
    const isLinkFree = this.quietChecks < quietChecksMax;
    if (this.#checkCount === checksPerSilence && isLinkFree) {
      // A read that was moved here may not have reached its long part yet.
      this.#followsSilence &&= this.#hasRepeatedRead;
    }
    // The silence adds up over calls that have short timeouts.
    if (!isBusy || !wasOpen) return false;

    // A long message would never arrive if each new connection were left too.
    const mayBeReceiving = this.hidesProgress && this.isProbeOverdue && this.#expectsLongMessage;
    if (!hasProgress && !mayBeReceiving) this.quietChecks++;

    if (this.quietChecks === quietChecksMax) this.#askForActivity();
    return this.quietChecks === checksPerSilence;
  }

  /** A draining connection carries no probe, and a call on it may take long. */
  #askForActivity(): void {
    const transport = this.#transport;
    if (this.#connection.acceptsCalls) void this.#connection.health.probe();
    else transport?.ping?.();
  }

  get #hasRepeatedRead(): boolean {
    return [...this.#connection.calls()].some(({ attempts }) => attempts > 1);
  }

  get #expectsLongMessage(): boolean {
    return this.#followsSilence || (!this.#isRepeatUnconfirmed && this.#hasRepeatedRead);
  }

  /** Ends the connection when heartbeats stop. Parts of an incomplete batch count as heartbeats. */
  expectHeartbeats(): void {
    const progress = this.#transport?.progress();
    this.#heartbeatTimer = quietTimer(() => {
      if (progress !== this.#transport?.progress()) this.#missedHeartbeats = 0;
      this.#missedHeartbeats++;
      const isNewlyUsed = this.#connection.isBusy && this.#checkCount < checksPerSilence;
      if (!this.isProbeOverdue && !isNewlyUsed) this.#followsSilence = false;

      if (this.#missedHeartbeats > missedHeartbeatsMax) {
        this.#connection.onClose(createFailure("open", "TIMEOUT", "the member stopped responding"));
      } else {
        this.#transport?.ping?.();
        this.expectHeartbeats();
      }
    }, heartbeatMs);
  }

  /** Called if the connection takes over from a silent one. */
  followSilence(): void {
    this.#followsSilence = true;
  }

  onOpen(transport: Transport): void {
    this.#transport = transport;
    this.#missedHeartbeats = 0;
  }

  onUsed(): void {
    this.#wasUsed = true;
  }

  onBatch(bytes: number): void {
    this.#receivedBatchBytes += bytes;
  }

  onActivity(): void {
    this.activityMs = realTime.nowMs();
    this.#isRepeatUnconfirmed = false;
    this.quietChecks = 0;
    this.#missedHeartbeats = 0;
  }

  /** The response to a probe precedes a long one, and shows that the connection works. */
  onRepeatedRead(): void {
    if (!this.hidesProgress || this.#isRepeatUnconfirmed) return;
    this.#isRepeatUnconfirmed = true;
    void this.#connection.health.probe();
  }

  /** A connection that is replaced because it is silent counts as silent from then on. */
  onRetired(): void {
    this.#wasSilent = this.isSilent;
  }

  onClose(): void {
    this.#heartbeatTimer?.stop();
  }
}
