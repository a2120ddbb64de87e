// Measures the disk, which keeps a reserve for the log, compactions, deletions and settings.
//
// A member that has reached the reserve reports that to its peers, and every member rejects the
// writes that take space while too many voters have (fullVoters.ts). This is no alarm: only the
// member that has raised an alarm ends it, and one whose disk is full cannot propose that.

import type { MemberId } from "../../base/brand.ts";
import { everyMember } from "../../raft/membership.ts";
import type { EngineSize } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import { logTexts } from "../logTexts.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { FreeSpace } from "../ports.ts";
import { FullVoters, fullReportEveryMs } from "./fullVoters.ts";
import { type DiskFacts, divideDisk, isMeasurementDue, reachesReserve } from "./spacePolicy.ts";
import type { SpaceRules } from "./spaceRules.ts";

interface Period {
  readonly sinceMs: number;
  highestLimitBytes: number;
  leastUsedBytes: number;
}

const newPeriod = (sinceMs: number): Period => ({
  sinceMs,
  highestLimitBytes: 0,
  leastUsedBytes: Infinity,
});

export class DiskLimit {
  /** Whether this member has reached the reserve. */
  isReached = false;
  /** Whether so many voters have reached it that writes which take space are rejected. */
  rejectsWrites = false;
  /** The size of the store at the last check. */
  size: EngineSize;

  readonly #context: MemberContext;
  readonly #isDiskFull: () => boolean;
  readonly #rules: SpaceRules;
  readonly #fullVoters: FullVoters;
  /** The peers that have their store on the same disk. */
  readonly #sharingPeers = new Set<MemberId>();
  /** When each connected peer was last sent the current state. */
  readonly #reportedMs = new Map<MemberId, number>();

  #free: FreeSpace = { storeBytes: Infinity, logBytes: Infinity };
  #shares = { limitBytes: Infinity, reserveBytes: 0 };
  #lastMeasured = { ms: -Infinity, applied: -1, inUseBytes: 0, putBytes: 0 };
  #isMeasuring = false;
  #period = newPeriod(-Infinity);
  #previousPeriod = this.#period;

  constructor(context: MemberContext, isDiskFull: () => boolean) {
    const { identity, ports } = context;
    this.#context = context;
    this.#isDiskFull = isDiskFull;
    this.#rules = context.spaceRules;
    this.#fullVoters = new FullVoters(identity.id, ports.clock);
    this.size = ports.backend.engine.size();
  }

  get usedBytes(): number {
    return this.size.inUseBytes + this.#context.state.current.unflushedBytes;
  }

  /** The members that have their store on this disk, including this one. */
  get sharingMembers(): readonly MemberId[] {
    const { identity, raft } = this.#context;
    const peers = everyMember(raft.membership).filter((id) => this.#sharingPeers.has(id));
    return [identity.id, ...peers];
  }

  get facts(): DiskFacts {
    const [now, before] = [this.#period, this.#previousPeriod];
    return {
      ...this.#shares,
      free: this.#free,
      stores: this.sharingMembers.length,
      segmentBytes: this.#context.ports.disk?.segmentBytes ?? this.#rules.bytes.segment,
      isFull: this.#isDiskFull(),
      isAtReserve: this.isReached,
      highestLimitBytes: Math.max(now.highestLimitBytes, before.highestLimitBytes),
      leastUsedBytes: Math.min(now.leastUsedBytes, before.leastUsedBytes),
    };
  }

  /** See `ProgressFacts.diskLeftBytes`. */
  get leftBytes(): number {
    return this.isReached ? Infinity : this.#shares.limitBytes - this.usedBytes;
  }

  onReport(from: MemberId, { isReached, diskId }: PeerMessage<"diskReserve">): void {
    if (diskId === this.#context.ports.disk?.id) this.#sharingPeers.add(from);
    else this.#sharingPeers.delete(from);
    this.#fullVoters.onReport(from, isReached);
    this.#checkVoters();
  }

  /** Call it with each tick, and when the store has been written. */
  check(): void {
    const { ports, state } = this.#context;
    this.size = ports.backend.engine.size();
    if (ports.disk === undefined) return;

    if (!this.#isMeasuring && this.#isMeasurementDue()) {
      const { allocatedBytes, inUseBytes } = this.size;
      this.#isMeasuring = true;
      const { applied, store } = state.current;
      const { putBytes } = store.counters;
      this.#lastMeasured = { ms: ports.clock.nowMs(), applied, inUseBytes, putBytes };
      ports.disk.measure((free) => this.#onMeasured(free, allocatedBytes));
    }
    this.#checkReserve();
  }

  #isMeasurementDue(): boolean {
    const { ports, state } = this.#context;
    const { ms, applied, inUseBytes, putBytes } = this.#lastMeasured;
    // The log also grows while a compaction keeps the store small.
    const loggedBytes = state.current.store.counters.putBytes - putBytes;
    return isMeasurementDue(this.#rules, {
      disk: this.facts,
      inUseBytes: this.size.inUseBytes,
      agoMs: ports.clock.nowMs() - ms,
      grownBytes: Math.max(this.size.inUseBytes - inUseBytes, loggedBytes),
      isIdle: applied === state.current.applied,
    });
  }

  #onMeasured(free: FreeSpace, allocatedBytes: number): void {
    const spaceBytes = allocatedBytes + free.storeBytes;
    this.#isMeasuring = false;
    this.#free = free;
    this.#shares = divideDisk(this.#rules, spaceBytes, this.facts);

    const nowMs = this.#context.ports.clock.nowMs();
    if (nowMs - this.#period.sinceMs >= this.#rules.ms.patience) {
      this.#previousPeriod = this.#period;
      this.#period = newPeriod(nowMs);
    }
    const { limitBytes } = this.#shares;
    this.#period.highestLimitBytes = Math.max(this.#period.highestLimitBytes, limitBytes);
    this.#period.leastUsedBytes = Math.min(this.#period.leastUsedBytes, this.usedBytes);
    this.#checkReserve();
  }

  #checkReserve(): void {
    const wasReached = this.isReached;
    this.isReached = reachesReserve(this.#rules, this.facts, this.usedBytes);
    if (this.isReached !== wasReached) this.#reportedMs.clear();
    this.#report();
    this.#checkVoters();
  }

  #report(): void {
    const { identity, ports, raft } = this.#context;
    const nowMs = ports.clock.nowMs();
    const everyMs = this.isReached ? fullReportEveryMs : this.#rules.intervalMs.usualReport;
    const diskId = ports.disk?.id ?? 0;

    for (const peer of everyMember(raft.membership)) {
      if (peer === identity.id || !ports.link.connected(peer)) {
        this.#reportedMs.delete(peer);
      } else if (nowMs - (this.#reportedMs.get(peer) ?? -Infinity) >= everyMs) {
        this.#reportedMs.set(peer, nowMs);
        sendMessage(ports.link, peer, { kind: "diskReserve", isReached: this.isReached, diskId });
      }
    }
  }

  /** If an absent voter counted, a full one would have to store every write without a reserve. */
  #checkVoters(): void {
    const { ports, raft, rateLimitedLog } = this.#context;
    const rejects = this.#fullVoters.mustStopWrites(raft.membership.voters, this.isReached, (id) =>
      ports.link.connected(id),
    );
    if (rejects === this.rejectsWrites) return;

    this.rejectsWrites = rejects;
    const message = rejects ? logTexts.diskShort : logTexts.diskNoLongerShort;
    rateLimitedLog.warn(message, message, { used: this.usedBytes, limit: this.#shares.limitBytes });
  }
}
