// The rules that decide, within one term, whether another voter would be a much better leader. Each
// compares the leader with a peer, so a fault that affects all members triggers none of them.
//
// A leader is busier than its followers, and its successor would be equally busy. The comparison of
// links therefore subtracts four times the lateness of the leader's own ticks, and the time that
// its uncommitted entries would take at `bytesPerMsMin`. It ignores periods in which the chunks of
// a snapshot are reaching a peer.
//
// Small probes are sent on every tick once a quorum misses heartbeats, or a commit is much worse
// than the shortest known round trip (knownDistance.ts), which counts as zero until it is measured.
//
// Large probes are added while writes are stalled: the commit index does not advance, or a follower
// reports that its forwarded writes are overdue. If an urgent probe blocks the heartbeats, the
// followers elect a new leader as they would for a silent one.
import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { PeerStatus, RaftNode } from "../../raft/node.ts";
import { areQuorum } from "../../raft/quorum.ts";
import type { MemberTiming } from "../events.ts";
import { type CommitSample, CommitSampler } from "./commitSampler.ts";
import { KnownDistance } from "./knownDistance.ts";
import type { LinkProbes } from "./linkProbes.ts";

/** A delay is much worse than another if it exceeds this multiple of it, plus the margin. */
const worseFactor = 4;
const marginMs = 40;
/** The disk must be much worse in this many samples, over this many election timeouts. */
const slowSamplesMin = 4;
const slowDiskTimeouts = 2;
/** The number of slow samples that one normal sample cancels. */
const normalSampleWeight = 3;
/** The links must be much worse in this many of the measured election timeouts. */
const slowPeriodsMin = 4;
/** The urgent probe waits this many ticks, so that an ordinary large one can return first. */
const urgentProbeTick = 2;
/** Data in transit may take as long as it would on a link of 4 Mbit/s. */
const bytesPerMsMin = 500;

const isMuchWorse = (ms: number, otherMs: number): boolean => ms > worseFactor * otherMs + marginMs;

export type TransferReason = "stalled" | "slowDisk" | "slowLinks";

export interface TransferRulesParts {
  readonly raft: RaftNode;
  readonly clock: Clock;
  readonly timing: MemberTiming;
  readonly probes: LinkProbes;
}

export class TransferRules {
  /** Duration of the last commit that was timed. */
  commitMs = 0;
  /** Whether that commit was slow, but needed no probes because the voters are far apart. */
  areProbesResting = false;

  readonly #parts: TransferRulesParts;
  readonly #sampler: CommitSampler;
  readonly #distance: KnownDistance;
  #lastTickMs: number;

  #commit = 0;
  /** Ticks without a commit while entries wait. */
  #ticksWithoutCommit = 0;
  /** Consecutive ticks in which a peer's large probes reached a quorum and the leader's did not. */
  #largeProbeFailureTicks = 0;
  /**
   * The peers whose large probes reach a quorum. Their last report does not expire, since an urgent
   * probe may block further ones.
   */
  readonly #unblockedPeers = new Set<MemberId>();
  /** Ticks for which a follower's report of stalled writes still counts. */
  #stallReportTicksLeft = 0;
  /** For each peer, the ticks for which it has lacked committed entries and acknowledged none. */
  #idlePeers = new Map<MemberId, { readonly match: number; readonly ticks: number }>();

  #slowSamples = 0;
  #slowSinceMs = 0;
  /** The peers with much faster disks; empty unless the leader's is persistently slow. */
  #fasterDisks: readonly MemberId[] = [];

  constructor(parts: TransferRulesParts) {
    this.#parts = parts;
    this.#sampler = new CommitSampler(parts.raft, parts.clock);
    this.#distance = new KnownDistance(parts.timing.electionTicks);
    this.#lastTickMs = parts.clock.nowMs();
  }

  turn(): void {
    const sample = this.#sampler.turn();
    if (sample === undefined) return;
    this.commitMs = sample.commitMs;
    this.#compareDistance(sample);
    this.#compareDisk(sample);
  }

  /** A follower's forwarded writes are not committed; they may not even arrive here. */
  onStallReported(): void {
    this.#stallReportTicksLeft = this.#parts.timing.electionTicks;
  }

  tick(isSendingSnapshot: boolean): void {
    const { raft, probes, timing } = this.#parts;
    const peers = raft.peers();
    const transmitMs = (raft.uncommittedBytes * peers.length) / bytesPerMsMin;
    const isStalled = this.#checkStall();
    const responsive = peers.filter(({ silentTicks }) => silentTicks <= timing.heartbeatTicks + 1);
    const hasQuorum = areQuorum(
      [raft.leader, ...responsive.map(({ id }) => id)],
      raft.latestMembership,
    );

    if (isStalled || !hasQuorum) probes.request({ large: isStalled });
    probes.stuckPeers = this.#checkStuck(peers);
    probes.tick(this.#localDelayMs(isSendingSnapshot ? Number.POSITIVE_INFINITY : transmitMs));

    this.#checkBlocked(peers, isStalled && !probes.largeReachesQuorum);
    this.#updateDistance(peers);
    this.#sampler.tick();
  }

  /** False if `prefers` is false for every peer and reason. */
  get hasSymptoms(): boolean {
    return (
      this.#largeProbeFailureTicks > 0 ||
      this.#fasterDisks.length > 0 ||
      this.#parts.probes.isActive
    );
  }

  /** Whether the peer should take over for this reason. */
  prefers({ id, silentTicks }: PeerStatus, reason: TransferReason): boolean {
    const { probes, timing } = this.#parts;
    if (reason === "stalled") {
      return this.#largeProbeFailureTicks >= timing.electionTicks && this.#unblockedPeers.has(id);
    }
    if (silentTicks > timing.heartbeatTicks) return false;
    if (reason === "slowDisk") return this.#fasterDisks.includes(id);

    const delayMs = probes.reportOf(id)?.delayMs;
    if (delayMs === undefined || !probes.counts(id)) return false;
    const slow = probes.periodDelaysMs().map((ms) => isMuchWorse(ms, delayMs));
    // A fault of all links appears in the latest period before a peer can report it.
    const isStillSlow = slow[0] === true && slow[1] === true;
    return isStillSlow && slow.filter(Boolean).length >= slowPeriodsMin;
  }

  /**
   * On a slow link, large probes merely wait behind log entries. An urgent probe passes those. If
   * it is lost, it blocks the heartbeats too, so it is sent only when another member could take
   * over.
   */
  #checkBlocked(peers: readonly PeerStatus[], isBlocked: boolean): void {
    const { probes } = this.#parts;
    if (!isBlocked) {
      this.#largeProbeFailureTicks = 0;
      this.#unblockedPeers.clear();
      return;
    }

    for (const { id } of peers) {
      const report = probes.reportOf(id);
      // A peer's first reports may still describe the time before its links failed too.
      if (report?.large) this.#unblockedPeers.add(id);
      else if (report !== undefined) this.#unblockedPeers.delete(id);
    }

    this.#largeProbeFailureTicks =
      this.#unblockedPeers.size === 0 ? 0 : this.#largeProbeFailureTicks + 1;
    if (this.#largeProbeFailureTicks !== urgentProbeTick) return;
    for (const { id } of peers) probes.sendLarge(id, { kind: "largeProbe", urgent: true });
  }

  /** A commit includes a round trip, so no peer's links can be much better after a normal one. */
  #compareDistance(sample: CommitSample): void {
    this.#distance.onCommit(sample);

    const needsProbes = isMuchWorse(sample.commitMs, this.#distance.roundTripMs ?? 0);
    if (needsProbes) this.#parts.probes.requestReports();
    this.areProbesResting = !needsProbes && sample.commitMs > marginMs;
  }

  #updateDistance(peers: readonly PeerStatus[]): void {
    this.#distance.tick();

    for (const { id } of peers) {
      const delayMs = this.#parts.probes.reportOf(id)?.delayMs;
      if (delayMs !== undefined) this.#distance.onReport(delayMs);
    }
  }

  #checkStuck(peers: readonly PeerStatus[]): readonly MemberId[] {
    const before = this.#idlePeers;
    this.#idlePeers = new Map();
    const stuck: MemberId[] = [];
    for (const { id, match } of peers) {
      if (match >= this.#commit) continue;
      const last = before.get(id);
      const ticks = last?.match === match ? last.ticks + 1 : 0;
      this.#idlePeers.set(id, { match, ticks });
      if (ticks >= this.#parts.timing.electionTicks) stuck.push(id);
    }
    return stuck;
  }

  #checkStall(): boolean {
    const { raft, timing } = this.#parts;
    const { commit } = raft.status();
    const isWaiting = commit === this.#commit && raft.isCommitting;
    this.#ticksWithoutCommit = isWaiting ? this.#ticksWithoutCommit + 1 : 0;
    this.#commit = commit;

    this.#stallReportTicksLeft--;
    return this.#stallReportTicksLeft > 0 || this.#ticksWithoutCommit >= timing.electionTicks;
  }

  /** The delay that any leader would have: a busy event loop, and its own data on the links. */
  #localDelayMs(transmitMs: number): number {
    const { clock, timing } = this.#parts;
    const nowMs = clock.nowMs();
    const lateMs = Math.max(0, nowMs - this.#lastTickMs - timing.tickMs);
    this.#lastTickMs = nowMs;
    return worseFactor * lateMs + transmitMs;
  }

  #compareDisk({ startMs, commitMs, diskMs, fastPeers }: CommitSample): void {
    const { electionTicks, tickMs } = this.#parts.timing;
    this.#fasterDisks = [];
    if (!isMuchWorse(diskMs, commitMs)) {
      this.#slowSamples = Math.max(0, this.#slowSamples - normalSampleWeight);
      return;
    }

    if (this.#slowSamples === 0) this.#slowSinceMs = startMs;
    this.#slowSamples++;

    const slowForMs = startMs + diskMs - this.#slowSinceMs;
    const isPersistent = slowForMs >= slowDiskTimeouts * electionTicks * tickMs;
    if (isPersistent && this.#slowSamples >= slowSamplesMin) this.#fasterDisks = fastPeers;
  }
}
