// Measures the round trip from this member to a quorum. A member sends a small probe to every voter in
// each tick, and each voter responds with an echo. Large probes test whether a link carries large frames.
// Voters probe only while the leader requests it, so that it can compare its links with theirs. A healthy
// local cluster sends no probes.
//
// The result must predict how fast this member could commit entries. A voter that echoes quickly but could
// not acknowledge entries would make it too good, so these voters are left out of a probe's quorum, even
// if they have sent the probe themselves:
// - For a large probe, a voter whose disk is full, or has completed no write for an election timeout.
// - For a small probe, a voter whose syncs take longer than a tick, unless every quorum includes
//   such a voter.
// - For a small probe of the leader, a peer that has lacked committed entries for an election
//   timeout without acknowledging any.
// A member of a release before 0.4.0 does not report the state of its disk.
import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { RaftNode } from "../../raft/node.ts";
import { areQuorum, jointNumber } from "../../raft/quorum.ts";
import { type PeerLink, supportsVersion2 } from "../peer/link.ts";
import { encodeProbeFrame, isLarge, type ProbeFrame } from "./probeFrames.ts";

/** Election timeouts for which probing continues after the last request. */
const lingerTimeouts = 3;
/** Measurements are kept for this many election timeouts. */
const windowTimeouts = 8;
/** A delay is reported only after measurements of this many election timeouts. */
const reportTimeoutsMin = 3;
const largeProbesPerTimeout = 3;
/** Sequence numbers are 32 bits on the wire; measurement restarts when they run out. */
const sequenceMax = 0xffff_fffe;

export interface LinkProbesParts {
  readonly self: MemberId;
  readonly raft: RaftNode;
  readonly link: PeerLink;
  readonly clock: Clock;
  readonly electionTicks: number;
  readonly rejectsEntries: () => boolean;
}

interface Probe {
  readonly sequence: number;
  readonly sentMs: number;
  /** Delay that this member's own load explains. */
  readonly localDelayMs: number;
  /** When a quorum had echoed this probe or a later one. */
  echoedMs: number | undefined;
}

export class LinkProbes {
  readonly #parts: LinkProbesParts;
  /** One per tick, oldest first. */
  #probes: Probe[] = [];
  readonly #echoedSequenceByPeer = new Map<MemberId, number>();
  readonly #lastLargeEchoTickByPeer = new Map<MemberId, number>();
  readonly #reports = new Map<MemberId, { readonly echo: ProbeFrame; readonly tick: number }>();
  readonly #slowDisks = new Set<MemberId>();
  /** Set by a leader: the peers to which its replication makes no progress. */
  stuckPeers: readonly MemberId[] = [];
  #sequence = 0;
  #tick = 0;
  #probingEndsAtTick = 0;
  #largeProbingEndsAtTick = 0;

  constructor(parts: LinkProbesParts) {
    this.#parts = parts;
  }

  get isActive(): boolean {
    return this.#tick < this.#probingEndsAtTick;
  }

  /** Whether a quorum has echoed large probes within the last election timeout. */
  get largeReachesQuorum(): boolean {
    const { self, raft } = this.#parts;
    const ids = [...this.#lastLargeEchoTickByPeer].flatMap(([id, tick]) =>
      this.#isRecent(tick) ? id : [],
    );
    return areQuorum(this.#storesEntries ? [self, ...ids] : ids, raft.latestMembership);
  }

  get #storesEntries(): boolean {
    const { raft, rejectsEntries } = this.#parts;
    return !raft.diskStalls && !rejectsEntries();
  }

  get #isDiskSlow(): boolean {
    return this.#parts.raft.isDiskSlow || !this.#storesEntries;
  }

  /**
   * Whether the voter's echoes count towards a quorum. A voter with a slow disk counts only if the
   * other voters are not a quorum.
   */
  counts(id: MemberId): boolean {
    if (this.stuckPeers.includes(id)) return false;
    if (!this.#slowDisks.has(id)) return true;
    const membership = this.#parts.raft.latestMembership;
    const others = membership.voters.filter((voter) => !this.#slowDisks.has(voter));
    return !areQuorum(others, membership);
  }

  /** Starts or prolongs the measurement. */
  request({ large }: { readonly large: boolean }): void {
    const { electionTicks } = this.#parts;
    this.#probingEndsAtTick = this.#tick + lingerTimeouts * electionTicks;
    if (large) this.#largeProbingEndsAtTick = this.#tick + electionTicks;
  }

  /** Stops and discards the measurement. */
  reset(): void {
    this.#probingEndsAtTick = this.#largeProbingEndsAtTick = 0;
    this.#probes = [];
    this.#echoedSequenceByPeer.clear();
    this.#lastLargeEchoTickByPeer.clear();
    this.#reports.clear();
    this.#slowDisks.clear();
    this.stuckPeers = [];
  }

  /** The peer's own measurements, unless they are outdated. */
  reportOf(peer: MemberId): ProbeFrame | undefined {
    const report = this.#reports.get(peer);
    return report !== undefined && this.#isRecent(report.tick) ? report.echo : undefined;
  }

  /** Mean round trip to a quorum in each of the last election timeouts, newest first. */
  periodDelaysMs(): readonly number[] {
    const { clock, electionTicks } = this.#parts;
    const nowMs = clock.nowMs();
    const delays: number[] = [];
    for (let end = this.#probes.length; end >= electionTicks; end -= electionTicks) {
      let sumMs = 0;
      for (const probe of this.#probes.slice(end - electionTicks, end))
        sumMs += (probe.echoedMs ?? nowMs) - probe.sentMs - probe.localDelayMs;
      delays.push(sumMs / electionTicks);
    }
    return delays;
  }

  /** @param localDelayMs this member's own delay, which is subtracted from the next probe's round trip. */
  tick(localDelayMs: number): void {
    const { self, raft, clock, electionTicks } = this.#parts;
    this.#tick++;
    if (!this.isActive || this.#sequence === sequenceMax) {
      this.#sequence %= sequenceMax;
      if (this.#probes.length > 0) this.reset();
      return;
    }
    const sequence = ++this.#sequence;
    this.#noteEcho(self, sequence, this.#isDiskSlow);
    this.#probes.push({ sequence, sentMs: clock.nowMs(), localDelayMs, echoedMs: undefined });
    if (this.#probes.length > windowTimeouts * electionTicks) this.#probes.shift();
    const large = this.#tick < this.#largeProbingEndsAtTick;
    const isLargeDue = this.#tick % Math.floor(electionTicks / largeProbesPerTimeout) === 0;
    for (const peer of raft.latestMembership.voters) {
      if (peer === self) continue;
      this.send(peer, { type: "probe", sequence, large });
      if (large && isLargeDue) this.send(peer, { type: "largeProbe" });
    }
  }

  onFrame(from: MemberId, frame: Required<ProbeFrame>): void {
    if (frame.type === "probe") this.#onProbe(from, frame);
    else if (frame.type === "largeProbe") {
      if (this.#storesEntries) this.send(from, { type: "largeEcho", urgent: frame.urgent });
    } else if (!this.isActive) return;
    else if (frame.type === "echo") this.#onEcho(from, frame);
    else if (frame.type === "largeEcho") this.#lastLargeEchoTickByPeer.set(from, this.#tick);
  }

  /** Large frames use the same connection as log entries, unless they are urgent. */
  send(to: MemberId, frame: ProbeFrame): void {
    const { link } = this.#parts;
    if (!supportsVersion2(link, to)) return;
    link.send(to, encodeProbeFrame(frame), isLarge(frame) && !frame.urgent);
  }

  #onProbe(from: MemberId, { sequence, large }: Required<ProbeFrame>): void {
    const { raft } = this.#parts;
    const isFromLeader = from === raft.leader;
    if (isFromLeader) this.request({ large });
    // A member that could not become the leader reports no measurements, so that it is not chosen.
    const report =
      isFromLeader && raft.mayCampaign && this.#storesEntries
        ? { large: this.largeReachesQuorum, delayMs: this.delayMs() }
        : {};
    this.send(from, { type: "echo", sequence, slowDisk: this.#isDiskSlow, ...report });
  }

  /**
   * Mean round trip to a quorum, or that of the latest period if it is longer, since the mean follows
   * a new fault only slowly. Undefined until it has been measured for long enough.
   */
  delayMs(): number | undefined {
    const delays = this.periodDelaysMs();
    const meanMs = delays.reduce((sum, ms) => sum + ms, 0) / delays.length;
    return delays.length >= reportTimeoutsMin ? Math.max(0, meanMs, delays[0] ?? 0) : undefined;
  }

  #onEcho(from: MemberId, echo: Required<ProbeFrame>): void {
    const { raft, clock } = this.#parts;
    if (
      echo.sequence > this.#sequence ||
      echo.sequence <= (this.#echoedSequenceByPeer.get(from) ?? 0)
    )
      return;
    this.#noteEcho(from, echo.sequence, echo.slowDisk);
    this.#reports.set(from, { echo, tick: this.#tick });
    const counted = new Map([...this.#echoedSequenceByPeer].filter(([id]) => this.counts(id)));
    const confirmed = jointNumber(counted, raft.latestMembership);
    for (const probe of this.#probes) {
      if (probe.sequence <= confirmed) probe.echoedMs ??= clock.nowMs();
    }
  }

  #noteEcho(id: MemberId, sequence: number, isDiskSlow: boolean): void {
    this.#echoedSequenceByPeer.set(id, sequence);
    if (isDiskSlow) this.#slowDisks.add(id);
    else this.#slowDisks.delete(id);
  }

  #isRecent(tick: number): boolean {
    return this.#tick - tick < this.#parts.electionTicks;
  }
}
