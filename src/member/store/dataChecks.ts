// The corruption checks that etcd's flags enable. They compare this member's data with those of the
// others: once before it serves clients, and regularly while it leads. Unlike the default checks
// (agreement/stateChecks.ts), they stop the member or raise CORRUPT.

import { type MemberId, noMember } from "../../base/brand.ts";
import { type EtcdError, errFutureRevision } from "../../base/errors.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { runbookText } from "../../protocol/agreementText.ts";
import { majorityOf } from "../../raft/quorum.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { Completion, KeySpaceHash } from "../service.ts";
import type { DataCheckSettings } from "../settings.ts";

/** Longest wait for the responses. */
const responseMsMax = 30_000;
/** Longest time for which a member delays its response until it has applied the revision. */
const catchUpMsMax = 1_000;
/** Attempts of a starting member to find another one that can answer. */
const startTriesMax = 18;
const startGapMs = 5_000;
/** Clients wait for this many attempts, which come faster since the peers are just connecting. */
const awaitedTriesMax = 6;
const awaitedGapMs = 500;

export class DataDifferError extends Error {
  override readonly name = "DataDifferError";
}

type HashMessage = PeerMessage<"hashRequest" | "hashResponse">;
type ComparedHash = NonNullable<PeerMessage<"hashResponse">["found"]>;

export interface DataCheckParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly self: MemberId;
  /** All other members. */
  readonly peers: () => readonly MemberId[];
  readonly isConnected: (peer: MemberId) => boolean;
  readonly isVoter: (member: MemberId) => boolean;
  readonly isLeader: () => boolean;
  /** Returns 0 if there was no compaction. */
  readonly compactedRevision: () => number;
  readonly hash: (revision: number, completion: Completion<KeySpaceHash>) => void;
  readonly send: (to: MemberId, message: HashMessage) => void;
  /** Proposes the alarm CORRUPT. */
  readonly raise: (member: MemberId, done: (error: EtcdError | undefined) => void) => void;
  readonly fail: (error: Error) => void;
}

type Cause = "start" | "all" | "compacted";

interface Comparison {
  readonly cause: Cause;
  readonly request: number;
  readonly untilMs: number;
  readonly own: ComparedHash;
  readonly waiting: Set<MemberId>;
  readonly responses: Map<MemberId, ComparedHash>;
}

interface PeerRequest {
  readonly request: number;
  readonly revision: number;
  readonly untilMs: number;
}

export class DataChecks {
  readonly #settings: DataCheckSettings;
  readonly #parts: DataCheckParts;

  #startupAttemptsLeft: number;
  #nextStartupCheckMs: number;
  #lastFullCheckMs: number;
  #lastCompactedCheckMs: number;
  #comparedRevision = 0;

  #isHashing = false;
  #comparison: Comparison | undefined;
  #request = 0;
  /** The callback of `whenChecked`, while clients wait for the check at the start. */
  #onChecked: (() => void) | undefined;
  /** The latest query of each peer about a revision that is not applied here yet. */
  readonly #earlyRequests = new Map<MemberId, PeerRequest>();
  /**
   * The kind of comparison that has found a difference. It is repeated at once, and a second
   * difference is reported.
   */
  #suspectedCause: Cause | undefined;

  constructor(settings: DataCheckSettings, parts: DataCheckParts) {
    const nowMs = parts.clock.nowMs();
    this.#settings = settings;
    this.#parts = parts;
    this.#startupAttemptsLeft = settings.atStart ? startTriesMax : 0;
    this.#nextStartupCheckMs = nowMs;
    this.#lastFullCheckMs = nowMs;
    this.#lastCompactedCheckMs = nowMs;
  }

  /** Calls back when the data agree, or when no peer could be compared, as etcd does. */
  whenChecked(done: () => void): void {
    if (this.#startupAttemptsLeft > 0 && this.#parts.peers().length > 0) this.#onChecked = done;
    else done();
  }

  /** @returns whether a check is in progress or must be repeated. */
  tick(): boolean {
    const nowMs = this.#parts.clock.nowMs();
    if (this.#earlyRequests.size > 0) {
      for (const [from, peerRequest] of [...this.#earlyRequests]) this.#respond(from, peerRequest);
    }

    if (this.#comparison !== undefined) {
      const { untilMs, waiting } = this.#comparison;
      if (nowMs >= untilMs || ![...waiting].some(this.#parts.isConnected)) {
        this.#evaluate(this.#comparison);
      }
    } else if (!this.#isHashing) {
      if (this.#suspectedCause === undefined) this.#endWaitIfDue();
      const cause = this.#suspectedCause ?? this.#takeDueCause(nowMs);
      if (cause !== undefined) this.#begin(cause);
    }

    const isChecking = this.#isHashing || this.#comparison !== undefined;
    const isRepeating = this.#suspectedCause !== undefined || this.#startupAttemptsLeft > 0;
    const isAwaited = this.#onChecked !== undefined || this.#earlyRequests.size > 0;
    return isChecking || isRepeating || isAwaited;
  }

  onMessage(from: MemberId, message: HashMessage): void {
    if (message.kind === "hashRequest") {
      this.#respond(from, { ...message, untilMs: this.#parts.clock.nowMs() + catchUpMsMax });
    } else {
      const comparison = this.#comparison;
      if (comparison?.request !== message.request || !comparison.waiting.delete(from)) return;
      if (message.found !== undefined) comparison.responses.set(from, message.found);
      if (comparison.waiting.size === 0) this.#evaluate(comparison);
    }
  }

  #endWaitIfDue(): void {
    const done = this.#onChecked;
    if (done === undefined || startTriesMax - this.#startupAttemptsLeft < awaitedTriesMax) return;

    if (this.#startupAttemptsLeft > 0) {
      this.#parts.log.warn(
        "serving clients without the initial corruption check: no peer could be compared",
        {},
      );
    }
    this.#onChecked = undefined;
    done();
  }

  #takeDueCause(nowMs: number): Cause | undefined {
    const { everyMs, compactedEveryMs } = this.#settings;
    if (this.#startupAttemptsLeft > 0 && nowMs >= this.#nextStartupCheckMs) {
      this.#startupAttemptsLeft--;
      this.#nextStartupCheckMs = nowMs + (this.#onChecked ? awaitedGapMs : startGapMs);
      return "start";
    }

    if (!this.#parts.isLeader()) return undefined;
    if (everyMs > 0 && nowMs - this.#lastFullCheckMs >= everyMs) {
      this.#lastFullCheckMs = nowMs;
      return "all";
    }
    if (compactedEveryMs > 0 && nowMs - this.#lastCompactedCheckMs >= compactedEveryMs) {
      this.#lastCompactedCheckMs = nowMs;
      const compacted = this.#parts.compactedRevision();
      if (compacted > this.#comparedRevision) return "compacted";
    }
    return undefined;
  }

  #begin(cause: Cause): void {
    const { peers, isConnected, compactedRevision, hash } = this.#parts;
    if (peers().length === 0) this.#startupAttemptsLeft = 0;
    if (!peers().some(isConnected)) return;

    this.#isHashing = true;
    hash(cause === "compacted" ? compactedRevision() : 0, {
      onResult: (own) => {
        this.#isHashing = false;
        this.#requestHashes(cause, toComparedHash(own));
      },
      onRejected: () => {
        this.#isHashing = false;
      },
    });
  }

  #requestHashes(cause: Cause, own: ComparedHash): void {
    const { clock, peers, isConnected, send } = this.#parts;
    this.#request++;
    const request = this.#request;
    const waiting = new Set(peers().filter(isConnected));
    const untilMs = clock.nowMs() + responseMsMax;
    this.#comparison = { cause, request, untilMs, own, waiting, responses: new Map() };

    for (const peer of waiting) {
      send(peer, { kind: "hashRequest", request, revision: own.revision });
    }
  }

  #respond(to: MemberId, peerRequest: PeerRequest): void {
    const { clock, hash, send } = this.#parts;
    const { request, revision, untilMs } = peerRequest;
    this.#earlyRequests.delete(to);

    const reply = (found: ComparedHash | undefined): void =>
      send(to, { kind: "hashResponse", request, found });
    hash(revision, {
      onResult: (own) => reply(toComparedHash(own)),
      onRejected: (error) => {
        if (error === errFutureRevision && clock.nowMs() < untilMs) {
          this.#earlyRequests.set(to, peerRequest);
        } else {
          reply(undefined);
        }
      },
    });
  }

  #evaluate({ cause, own, responses }: Comparison): void {
    this.#comparison = undefined;
    const comparable = [...responses].filter(([, { revision, compactRevision }]) => {
      return revision === own.revision && compactRevision === own.compactRevision;
    });
    if (comparable.length > 0) this.#startupAttemptsLeft = 0;
    if (cause === "compacted" && comparable.length > 0) this.#comparedRevision = own.revision;

    const isAgreed = comparable.every(([, { hash }]) => hash === own.hash);
    const isConfirmed = this.#suspectedCause === cause;
    this.#suspectedCause = isAgreed || isConfirmed ? undefined : cause;
    if (isAgreed || !isConfirmed) return;

    const hashes = new Map([[this.#parts.self, own.hash]]);
    for (const [id, { hash }] of comparable) hashes.set(id, hash);
    this.#onDifference(cause, own.revision, hashes);
  }

  #onDifference(cause: Cause, revision: number, hashes: ReadonlyMap<MemberId, number>): void {
    const { clock, log, self, peers, isVoter, fail, raise } = this.#parts;
    // A learner must not stop a voter.
    const decides = (id: MemberId): boolean => cause !== "start" || isVoter(id);
    const wrong = findMinority(hashes, decides);
    const missing = peers().filter((id) => isVoter(id) && !hashes.has(id));
    log.error("data inconsistency detected between members", {
      revision,
      members: formatIds(wrong),
    });

    if (cause !== "start") {
      for (const member of wrong) raise(member, () => undefined);
    } else if (wrong.includes(noMember) && missing.length > 0) {
      const fields = { members: formatIds(missing), "clients-wait": this.#onChecked !== undefined };
      log.warn(
        "the initial corruption check needs more voters to decide whose data are wrong",
        fields,
      );
      this.#startupAttemptsLeft = startTriesMax;
      this.#nextStartupCheckMs = clock.nowMs() + startGapMs;
    } else if (wrong.includes(self) || wrong.includes(noMember)) {
      const message = `its data differ from those of other members at revision ${revision}; start it without --initial-corrupt-check and without clients, and follow ${runbookText}`;
      this.#onChecked = undefined;
      fail(new DataDifferError(message));
    }
  }
}

const formatIds = (ids: readonly MemberId[]): string => ids.map((id) => id.toString(16)).join();

const toComparedHash = ({ hash, hashRevision, compactRevision }: KeySpaceHash): ComparedHash => {
  return { hash, revision: hashRevision, compactRevision };
};

/**
 * @returns the members that differ from more than half of those that decide; `noMember` if there is
 * no such majority.
 */
function findMinority(
  hashes: ReadonlyMap<MemberId, number>,
  decides: (id: MemberId) => boolean,
): readonly MemberId[] {
  const all = [...hashes];
  const deciderCount = [...hashes.keys()].filter(decides).length;
  for (const [, right] of all) {
    const wrong = all.filter(([, hash]) => hash !== right).map(([id]) => id);
    if (deciderCount - wrong.filter(decides).length >= majorityOf(deciderCount)) return wrong;
  }
  return [noMember];
}
