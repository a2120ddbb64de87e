// Reports other histories of this cluster that accept writes while this member's does too. Only the
// operator knows which one is wanted, so nothing here affects requests or health checks.

import { type MemberId, noMember } from "../../base/brand.ts";
import {
  conflictRemedy,
  describeHistory,
  distinctHistories,
  formatRunningMembers,
  memberNamesLengthMax,
  type RunningMember,
  runningLengthMax,
  type ServingHistory,
} from "../../protocol/historyConflict.ts";
import { isConverted } from "../../state/apply/restoredState.ts";
import type { MemberContext } from "../context.ts";
import type { QuorumLoss } from "../turn/quorumLoss.ts";
import { type Divergence, leaderReportTicks } from "./divergence.ts";
import type { Origin } from "./verdict.ts";

/**
 * A conflict must last this many election timeouts, because a member without a quorum, such as one
 * that was frozen, takes up to two to forget its leader.
 */
const confirmationTimeouts = 3;
const repeatLogMs = 60_000;
/** Further peers are not tracked, since those that fill the list already cause the report. */
const conflictingPeersMax = 64;

/** A series of reports by one peer that its history has a leader. */
interface PeerReports {
  readonly history: ServingHistory;
  readonly firstTick: number;
  readonly lastTick: number;
}

interface Parts {
  readonly divergence: Divergence;
  readonly quorumLoss: QuorumLoss;
}

export class Conflicts {
  readonly #context: MemberContext;
  readonly #parts: Parts;
  readonly #reports = new Map<MemberId, PeerReports>();
  /** When to log the conflict again; undefined while there is none. */
  #nextLogTick: number | undefined;

  constructor(context: MemberContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Whether this member has a leader through which it can still expect to commit writes. */
  get isServing(): boolean {
    const { divergence, quorumLoss } = this.#parts;
    const { leader } = this.#context.raft;
    if (leader === noMember || divergence.isIsolated || divergence.excludes(leader)) return false;
    return quorumLoss.mayReachQuorum;
  }

  get origin(): Origin {
    const { restored } = this.#context.state.current;
    if (this.#context.identity.isImported) return "import";
    if (restored === undefined) return "empty";
    return isConverted(restored) ? "conversion" : "restore";
  }

  get ownHistory(): ServingHistory {
    const { members, historyId = "", recoveryMethod, revision } = this.#context.state.current;
    const names = members.all().map(({ id, name }) => name || id.toString(16));
    return {
      members: shorten(names.sort().join(", ")),
      running: this.#runningMembers,
      historyId,
      origin: recoveryMethod === "force-new-cluster" ? "force" : this.origin,
      revision,
    };
  }

  /** This member's history, followed by the others that serve. Empty without a conflict. */
  get sides(): readonly ServingHistory[] {
    const others = this.#otherHistories;
    return others.length === 0 ? [] : [this.ownHistory, ...others];
  }

  /** Call it whenever a peer with another history reports that it has a leader. */
  onServingPeer(peer: MemberId, history: ServingHistory): void {
    if (!this.isServing) return;

    const earlier = this.#reports.get(peer);
    if (earlier === undefined && this.#reports.size >= conflictingPeersMax) return;

    const lastTick = this.#context.turns.tickCount;
    this.#reports.set(peer, { history, firstTick: earlier?.firstTick ?? lastTick, lastTick });
    this.update();
  }

  /** Forgets outdated reports, and writes to the log. Call it at least once per second. */
  update(): void {
    if (this.#reports.size === 0) return;
    const { ports, settings, turns } = this.#context;

    const oldestTick = turns.tickCount - leaderReportTicks(settings.timing);
    for (const [peer, { lastTick }] of this.#reports) {
      if (lastTick < oldestTick) this.#reports.delete(peer);
    }

    const others = this.#otherHistories;
    if (others.length > 0 && turns.tickCount >= (this.#nextLogTick ?? 0)) {
      this.#nextLogTick = turns.tickCount + repeatLogMs / settings.timing.tickMs;
      ports.log.error("another history of this cluster also accepts writes", {
        own: describeHistory(this.ownHistory),
        other: others.map(describeHistory).join("; "),
        remedy: conflictRemedy,
      });
    } else if (others.length === 0 && this.#nextLogTick !== undefined) {
      this.#nextLogTick = undefined;
      ports.log.warn("one of the conflicting histories has lost its leader or is unreachable", {});
    }
  }

  /** This member, and the connected peers that are not known to have another history. */
  get #runningMembers(): readonly RunningMember[] | undefined {
    const { identity, ports, state } = this.#context;
    const { differences } = this.#parts.divergence;
    const isOnThisSide = (id: MemberId): boolean =>
      id === identity.id ||
      (ports.link.connected(id) && !differences.has(id) && !this.#reports.has(id));

    const running: RunningMember[] = [];
    for (const { id, name, clientUrls, peerUrls } of state.current.members.all()) {
      if (!isOnThisSide(id)) continue;

      const member = { name: name || id.toString(16), url: clientUrls[0] ?? peerUrls[0] ?? "" };
      const fits = formatRunningMembers([...running, member]).length <= runningLengthMax;
      if (fits) running.push(member);
    }
    return running.length > 0 ? running : undefined;
  }

  get #otherHistories(): readonly ServingHistory[] {
    const ticksMin = confirmationTimeouts * this.#context.settings.timing.electionTicks;
    const confirmed = [...this.#reports.values()].filter(
      ({ firstTick, lastTick }) => lastTick - firstTick >= ticksMin,
    );
    return distinctHistories(confirmed.map(({ history }) => history));
  }
}

function shorten(names: string): string {
  if (names.length <= memberNamesLengthMax) return names;
  return `${names.slice(0, memberNamesLengthMax - 3)}...`;
}
