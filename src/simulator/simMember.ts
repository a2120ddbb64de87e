// One member over all of its lives: boots, runs its turns, sleeps, dies in the middle of anything.

import { AssertionFailure } from "../base/assert.ts";
import type { MemberId } from "../base/brand.ts";
import { type Log, silentLog } from "../base/ports.ts";
import { bootMember } from "../member/boot.ts";
import type { MemberIdentity } from "../member/context.ts";
import { defaultTiming, type MemberEvent } from "../member/events.ts";
import type { Member } from "../member/member.ts";
import type { MemberInfo } from "../member/membership/memberInfo.ts";
import { FrameKind, frameKind } from "../member/peer/frame.ts";
import type { PeerLink } from "../member/peer/link.ts";
import { RelayLink } from "../member/peer/relay.ts";
import type { MemberService } from "../member/service.ts";
import { type MemberSettings, memberSettings } from "../member/settings.ts";
import type { Applier } from "../state/apply/applier.ts";
import { internalCaller } from "../state/auth/access.ts";
import type { LongDeleteBounds } from "../state/mvcc/state.ts";
import type { WatchHub } from "../state/watch/hub.ts";
import type { RaftLog } from "../storage/wal/log.ts";
import type { CheckerSet } from "./checkerSet.ts";
import { checkBuiltIndex } from "./checkers/builtIndex.ts";
import { Coverage } from "./coverage.ts";
import type { SimDisk } from "./disk.ts";
import type { EventOwner } from "./eventQueue.ts";
import { maintenanceOf, quotaOf, thresholdsOf } from "./features.ts";
import type { Network } from "./network.ts";
import type { Odds } from "./odds.ts";
import { backendWith } from "./simBackend.ts";
import { SimClock } from "./simClock.ts";
import { CrashSignal } from "./sites.ts";
import { Violation } from "./violation.ts";
import type { World } from "./world.ts";

/** Often enough for a run of seconds. */
const watchProgressMs = 700;

/** Every range has steps, between which others write. */
const readBounds = { keysAtOnce: 1, bytesAtOnce: 1_000, step: { keys: 2, rows: 1, bytes: 1_000 } };

export interface SimMemberParts {
  readonly id: MemberId;
  readonly disk: SimDisk;
  readonly network: Network;
  readonly checkers: CheckerSet;
  /** What it is told of the members at each start; nothing where they never change. */
  readonly given: () => readonly MemberInfo[];
  /** Whoever waits for an answer of this life will not get one. */
  readonly onCrash: (id: MemberId) => void;
  /** Its log names this one as a member, applied or not. */
  readonly onNamed: (id: MemberId) => void;
}

interface Incarnation {
  readonly member: Member;
  readonly service: MemberService;
  applier: Applier;
  readonly log: RaftLog;
  /** One function for all of its turns. */
  readonly turn: () => void;
  turnDue: boolean;
  /** When the requested turn is due; infinite without a request. */
  timerUs: number;
  readonly hub: WatchHub;
}

export class SimMember implements EventOwner {
  readonly id: MemberId;
  readonly disk: SimDisk;
  readonly clock: SimClock;
  /** Of the current incarnation. */
  coverage: Coverage;
  readonly #world: World;
  readonly #parts: SimMemberParts;
  #life: Incarnation | undefined;
  #relay: RelayLink | undefined;
  /** Counts births and deaths: what was to happen in an earlier life does not. */
  #lifeNumber = 0;
  #incarnation = 0;
  #pausedUntilUs = 0;
  #ticks = 0;
  #isSelfRemoved = false;
  readonly #tick = (): void => {
    this.#tickLater();
    this.#ticks++;
    this.#relay?.tick();
    this.handle({ kind: "tick" });
  };

  constructor(world: World, parts: SimMemberParts) {
    this.id = parts.id;
    this.disk = parts.disk;
    this.clock = new SimClock(world.queue);
    this.#world = world;
    this.coverage = new Coverage(world);
    this.#parts = parts;
  }

  get isUp(): boolean {
    return this.#life !== undefined;
  }

  get isPaused(): boolean {
    return this.#pausedUntilUs > this.#world.queue.nowUs;
  }

  /** Ticks that it was given, in all of its lives. */
  get ticks(): number {
    return this.#ticks;
  }

  /** Of the present life. */
  get member(): Member | undefined {
    return this.#life?.member;
  }

  get applier(): Applier | undefined {
    return this.#life?.applier;
  }

  start(): void {
    if (this.#life !== undefined || this.#isSelfRemoved) return;
    const { checkers, network, disk } = this.#parts;
    const { trace, doubles, random, odds } = this.#world;
    this.#incarnation++;
    this.coverage = new Coverage(this.#world);
    this.#lifeNumber++;
    const { log, backend } = disk.open();
    const raftLog = doubles.log?.(log, (us, run) => this.later(us, run)) ?? log;
    const direct = network.linkOf(this.id);
    this.#relay = odds.relay > 0 ? this.#newRelay(direct) : undefined;
    const link = this.#relay ?? direct;
    let applier: Applier | undefined;
    const member = bootMember(
      { identity: this.#identity(), settings: this.#settings() },
      {
        clock: this.clock,
        random,
        log: this.#log(),
        link: doubles.link?.(link, this.id) ?? link,
        raftLog,
        backend: doubles.engine === undefined ? backend : backendWith(backend, doubles.engine),
        requestTurn: () => this.#requestTurn(),
        ...(odds.features.timers > 0 && { requestTurnIn: (ms: number) => this.#requestTurnIn(ms) }),
        onState: (state) => {
          applier = state;
          if (this.#life === undefined) return;
          this.#onState(this.#life, state);
          checkBuiltIndex(this.id, state, backend.engine);
        },
        fail: (error) => this.#onFail(error),
        onRemoved: () => this.#onRemoved(),
        onLinks: (members) => {
          for (const { id } of members) this.#parts.onNamed(id);
          this.#relay?.setPeers(members.map(({ id }) => id).filter((id) => id !== this.id));
        },
      },
    );
    if (applier === undefined) throw new AssertionFailure("a member has a state");
    // Whoever is no user of ours asks in the member's own name once users count.
    const open = odds.features.userClients > 0 ? member.service.as(internalCaller) : member.service;
    const service = doubles.service?.(open) ?? open;
    const turn = (): void => this.#turn(life);
    const life: Incarnation = {
      member,
      service,
      applier,
      log,
      turn,
      turnDue: false,
      timerUs: Number.POSITIVE_INFINITY,
      hub: member.internals.hub,
    };
    this.#life = life;
    if (trace.on)
      trace.line(`m${this.id} starts, incarnation ${this.#incarnation} at ${applier.applied}`);
    checkers.onStart(this.id, applier);
    this.#tickLater();
  }

  /** The checkers hear of a compaction that no client asked for. */
  #log(): Log {
    const { checkers } = this.#parts;
    return {
      ...silentLog,
      info: (message, fields) => {
        if (!message.startsWith("starting auto")) return;
        this.#world.sites.count("compaction.automatic");
        checkers.watches.onCompact(Number(fields?.revision));
      },
    };
  }

  /** Assigned, not spread: so that all members have one shape, and the code that reads them one path. */
  #identity(): MemberIdentity {
    const { id } = this;
    const attributes = { logId: Number(id), name: `m${id}`, clientUrls: [] };
    return {
      clusterId: 9n,
      id,
      incarnation: this.#incarnation,
      members: this.#parts.given(),
      // Membership changes treat a member without a name as not started.
      ...(this.#world.odds.operator.gapUs > 0 && { attributes }),
    };
  }

  #settings(): MemberSettings {
    const { odds, queue } = this.#world;
    const { features, operator, compactEntries } = odds;
    return memberSettings({
      quota: quotaOf(features, () => queue.nowUs < odds.faultsUs),
      ...maintenanceOf(features),
      preVote: queue.nowUs >= odds.preVoteFromUs,
      leaseReads: odds.leaseReads > 0,
      watchProgressMs,
      leaseCheckpointSec: odds.leaseCheckpointSec,
      placement: {
        leaderPriority: Number(this.id) === features.preferredLeader ? 1 : 0,
        readReplica: Number(this.id) === features.readReplica,
      },
      ...(operator.gapUs > 0 && {
        changePolicy: {
          strict: operator.strict > 0,
          learnersMax: 2,
          promoteLearners: operator.promote > 0,
        },
      }),
      // Small margins cause frequent snapshots.
      ...(compactEntries > 0 && {
        compaction: {
          snapshotEntries: compactEntries,
          catchUpEntries: Math.floor(compactEntries / 2),
        },
      }),
      thresholds: {
        ...thresholdsOf(features),
        recentBytesMax: odds.recentBytesMax,
        appendBytesMax: odds.appendBytesMax,
        readBounds,
        longDeletes: longDeletesOf(odds),
      },
    });
  }

  /** The member is gone at once. */
  crash(reason: string): void {
    if (this.#life === undefined) return;
    const { trace, sites } = this.#world;
    if (this.#life.applier.isAhead) sites.count("store.crash within a long deletion");
    this.#life = undefined;
    this.#lifeNumber++;
    this.#pausedUntilUs = 0;
    sites.disarm(this.id);
    const survived = this.#whatSurvives();
    if (trace.on) trace.line(`m${this.id} crashes (${reason}), ${survived}`);
    this.#parts.onCrash(this.id);
  }

  /** It is a member no more, and nobody starts it again. */
  retire(): void {
    this.crash("removed");
    this.#isSelfRemoved = true;
  }

  /** Nothing happens to the member until then; what was to happen comes late, ticks only once. */
  pause(us: number): void {
    this.#pausedUntilUs = this.#world.queue.nowUs + us;
  }

  wake(): void {
    this.#pausedUntilUs = 0;
  }

  handle(event: MemberEvent): void {
    try {
      this.#life?.member.handle(event);
    } catch (error) {
      this.#onThrown(error);
    }
  }

  receive(from: MemberId, bytes: Uint8Array): void {
    if (this.#life === undefined) return;
    if (frameKind(bytes) === FrameKind.hash) this.#world.sites.count("corruptionCheck.hashed");
    this.onDue(this.#lifeNumber, () => {
      if (this.#relay === undefined) this.handle({ kind: "frame", from, bytes });
      else this.#relay.receive(from, bytes);
    });
  }

  #newRelay(link: PeerLink): RelayLink {
    const relay = new RelayLink(link, {
      clock: this.clock,
      log: silentLog,
      timeoutTicks: defaultTiming.electionTicks,
      logId: 0,
      accepts: () => true,
    });
    relay.onFrame = (from, bytes) => this.handle({ kind: "frame", from, bytes });
    return relay;
  }

  /** Something outside of the member happens to its service, in its thread. */
  visit(act: (service: MemberService) => void): void {
    this.run((_, service) => act(service));
  }

  /** After a time, in this life, when the member is awake. */
  later(delayUs: number, run: () => void): void {
    this.#world.queue.afterOf(this, this.#lifeNumber, { delayUs, run });
  }

  onDue(life: number, run: () => void): void {
    if (life !== this.#lifeNumber) return;
    const sleepUs = this.#pausedUntilUs - this.#world.queue.nowUs;
    if (sleepUs > 0) this.later(sleepUs, run);
    else this.run(run);
  }

  /** Runs code of the member: it may die of it, but it may not make a mistake. */
  run(act: (member: Member, service: MemberService) => void): void {
    const life = this.#life;
    if (life === undefined) return;
    try {
      act(life.member, life.service);
    } catch (error) {
      this.#onThrown(error);
    }
  }

  #onThrown(error: unknown): void {
    if (error instanceof CrashSignal) this.#die(error.message);
    else if (error instanceof Violation) throw error;
    else throw new Violation("member", `m${this.id} throws ${String(error)}`, { cause: error });
  }

  /** Whatever a crash leaves on a disk that keeps its word, the log must be able to go on from. */
  #whatSurvives(): string {
    try {
      return this.disk.crash();
    } catch (error) {
      throw new Violation("member", `m${this.id} cannot open its log: ${String(error)}`, {
        cause: error,
      });
    }
  }

  #die(reason: string): void {
    this.crash(reason);
    const { random, odds } = this.#world;
    this.restartLater(1 + random.integer(odds.faults.downUsMax));
  }

  restartLater(us: number): void {
    const life = this.#lifeNumber;
    this.#world.queue.after(us, () => {
      if (life === this.#lifeNumber) this.start();
    });
  }

  // The log is told to fail within its own completion: the member dies of it right there.
  #onFail(error: Error): void {
    if (!/EIO|no space/.test(error.message)) {
      throw new Violation("member", `m${this.id} fails: ${error.message}`, { cause: error });
    }
    throw new CrashSignal(error.message);
  }

  /** Behind the turn that told it: by then the checkers have heard of it too. */
  #onRemoved(): void {
    this.later(0, () => {
      this.#world.sites.count("member.out");
      this.#parts.checkers.onOut(this.id);
      this.retire();
    });
  }

  #requestTurn(): void {
    const life = this.#life;
    if (life === undefined || life.turnDue) return;
    life.turnDue = true;
    const { random, odds } = this.#world;
    this.later(random.integer(odds.turnUsMax), life.turn);
  }

  /** One timer, as in the real event loop. */
  #requestTurnIn(ms: number): void {
    const life = this.#life;
    const delayUs = this.clock.trueUs(Math.max(1, ms) * 1_000);
    const dueUs = this.#world.queue.nowUs + delayUs;
    if (life === undefined || dueUs > life.timerUs - 1_000) return;
    life.timerUs = dueUs;
    this.later(delayUs, () => {
      if (life.timerUs !== dueUs) return;
      life.timerUs = Number.POSITIVE_INFINITY;
      this.#world.sites.count("timer.fired");
      this.#requestTurn();
    });
  }

  #turn(life: Incarnation): void {
    life.turnDue = false;
    life.member.turn();
    if (life.member.internals.isDeferring) this.#world.sites.count("replication.deferred");
    this.coverage.afterTurn(life.applier, life.hub);
    this.#parts.checkers.afterTurn(life.member.service.status(), life.log, life.applier);
  }

  /** A snapshot was taken over. */
  #onState(life: Incarnation, applier: Applier): void {
    const { sites, trace } = this.#world;
    life.applier = applier;
    this.coverage.onSnapshot();
    sites.count("snapshot.taken");
    if (trace.on) trace.line(`m${this.id} installs a snapshot at ${applier.applied}`);
    this.#parts.checkers.onState(this.id, applier);
  }

  #tickLater(): void {
    this.later(this.clock.trueUs(defaultTiming.tickMs * 1000), this.#tick);
  }
}

/** As small as may be: then there are many steps to die between. A slow store has to come to an end all the same. */
function longDeletesOf({ longDeleteKeysMin, disk }: Odds): LongDeleteBounds {
  const batchRowsMax = Math.max(8, disk.storeUsMax / 10_000);
  return { keysMin: longDeleteKeysMin, stepKeys: 1, batchRowsMax };
}
