// A client that repeatedly acquires one lock through the Lock service's wait queue. It keeps its
// lease alive, or lets it expire while it waits.

import type { LeaseId, MemberId } from "../base/brand.ts";
import { emptyBytes, toLatin1 } from "../base/bytes.ts";
import {
  type EtcdError,
  errMutexExpired,
  errNoLeader,
  errNoSpace,
  errTooManyRequests,
} from "../base/errors.ts";
import { queueKey } from "../base/queueKeys.ts";
import type { MemberService } from "../member/service.ts";
import { QueueCommands } from "../server/api/queueCommands.ts";
import { type QueuePlace, WaitQueue } from "../server/api/waitQueue.ts";
import { CommandKind } from "../state/apply/command.ts";
import { type LockChecker, lockName } from "./checkers/locks.ts";
import { override } from "./doubles.ts";
import { callHandler, rejectRead } from "./handlerCall.ts";
import { Leaseholder } from "./leaseholder.ts";
import type { SimMember } from "./simMember.ts";
import type { World } from "./world.ts";

const ttlSecMin = 2;
const ttlSecMax = 4;
const timeoutUsMax = 6_000_000;
const holdUsMax = 1_500_000;
const pauseUsMax = 500_000;
/** Once in so many a client does not keep its lease alive. */
const abandonOneIn = 2;
const rejectReadOneIn = 16;
/** Between those of other clients and those that the servers pick. */
const firstLease = 3n << 60n;

export interface LockClientParts {
  readonly id: number;
  readonly members: readonly SimMember[];
  readonly checker: LockChecker;
  /** Highest revision that any member has applied. */
  readonly latest: () => number;
}

/** A call that waits at a member. */
interface Waiting {
  readonly at: MemberId;
  cancel: () => void;
  /** How often it checked the queue. */
  polls: number;
  /** The latest revision at its last quorum read, if any. */
  readIndexRevision: number | undefined;
}

const isSafeToRepeat = (error: EtcdError): boolean =>
  [errNoLeader, errNoSpace, errTooManyRequests].some(({ message }) => message === error.message);

export class LockClient {
  readonly #world: World;
  readonly #parts: LockClientParts;
  readonly #holder: Leaseholder;
  #waiting: Waiting | undefined;

  constructor(world: World, parts: LockClientParts) {
    this.#world = world;
    this.#parts = parts;
    const { id, members } = parts;
    this.#holder = new Leaseholder(world, { id, members, firstLease, ttlSecMin, ttlSecMax });
  }

  begin(): void {
    this.#restart();
  }

  /** Abandons its leases. */
  end(): void {
    this.#holder.end();
    this.#giveUp();
  }

  /** A call that waits at a crashed member gets no response. */
  onCrash(id: MemberId): void {
    if (this.#waiting?.at !== id) return;
    this.#waiting = undefined;
    this.#restart();
  }

  #restart(): void {
    this.#holder.later(pauseUsMax, () => this.#grant());
  }

  /** If the response is lost, the lease expires. */
  #grant(): void {
    const { id, ttlSec, body } = this.#holder.nextLease();
    let isOver = false;
    const end = (then: () => void): void => {
      if (!isOver && this.#holder.isRunning) then();
      isOver = true;
    };
    this.#holder.later(timeoutUsMax, () => end(() => this.#restart()));
    this.#holder.withAnyService((service) =>
      service.propose(CommandKind.leaseGrant, body, {
        onOutcome: () => end(() => this.#wait(id, ttlSec)),
        onRejected: () => end(() => this.#restart()),
      }),
    );
  }

  #wait(lease: LeaseId, ttlSec: number): void {
    const { random } = this.#world;
    const member = this.#holder.anyMember();
    const waiting: Waiting = {
      at: member.id,
      cancel: () => {},
      polls: 0,
      readIndexRevision: undefined,
    };
    this.#waiting = waiting;
    if (!random.oneIn(abandonOneIn)) this.#keepAlive(waiting, lease, ttlSec);
    this.#holder.later(timeoutUsMax, () => {
      if (this.#waiting !== waiting) return;
      this.#giveUp();
      this.#restart();
    });
    if (!member.isUp) return;
    member.later(0, () =>
      member.withService((service) => this.#enter(service, member, { waiting, lease })),
    );
  }

  /** Each call has its own queue, so that quorum reads can be attributed to it. */
  #enter(
    service: MemberService,
    member: SimMember,
    { waiting, lease }: { waiting: Waiting; lease: LeaseId },
  ): void {
    const { checker, latest } = this.#parts;
    const { sites, random } = this.#world;
    if (this.#waiting !== waiting) return;
    const instrumented = override(service, {
      readIndex: (completion) => {
        const isFirst = waiting.readIndexRevision === undefined && this.#waiting === waiting;
        waiting.readIndexRevision = latest();
        // Only the first read, since the removal of an abandoned key relies on the later ones.
        if (isFirst && random.oneIn(rejectReadOneIn)) rejectRead(completion, random.integer(2));
        else service.readIndex(completion);
      },
    });
    const defer = (run: () => void): void =>
      member.later(0, () => {
        waiting.polls++;
        run();
      });
    const queue = new WaitQueue(
      instrumented,
      new QueueCommands(instrumented, this.#holder.writer),
      { defer },
    );
    const onCancel = (cancel: () => void): void => {
      waiting.cancel = () => member.later(0, cancel);
    };
    const name = Buffer.from(lockName);
    const spec = { name, lease, value: undefined, errExpired: errMutexExpired };
    const onFirst = ({ key, createRevision }: QueuePlace, revision: number): void => {
      sites.count(waiting.polls > 1 ? "lock.waited" : "lock.atOnce");
      // After waiting, a grant needs a quorum read or equally recent state.
      const floor = waiting.polls > 1 ? (waiting.readIndexRevision ?? latest()) : createRevision;
      checker.onGrant({ key: toLatin1(key), createRevision, revision, floor });
      if (this.#waiting === waiting) this.#hold(queue, waiting, key);
    };
    callHandler(instrumented, {
      path: "/v3lockpb.Lock/Lock",
      handler: (call) =>
        queue.enter(call, spec, { onFirst, onRejected: (error) => call.fail(error) }),
      message: emptyBytes,
      address: `lock client ${this.#parts.id}`,
      onCancel,
      onEnd: (error) => {
        sites.count(error === errMutexExpired ? "lock.expired" : "lock.rejected");
        if (error !== undefined && isSafeToRepeat(error))
          checker.onRejected(toLatin1(queueKey(name, lease)));
        if (this.#waiting !== waiting) return;
        this.#waiting = undefined;
        this.#restart();
      },
    });
  }

  #hold(queue: WaitQueue, waiting: Waiting, key: Uint8Array): void {
    waiting.cancel = () => {};
    const kept = key.slice();
    const member = this.#parts.members.find(({ id }) => id === waiting.at);
    const abandons = this.#world.random.oneIn(abandonOneIn);
    this.#holder.later(holdUsMax, () => {
      if (this.#waiting !== waiting) return;
      this.#waiting = undefined;
      // Otherwise the expiry of its lease releases the lock.
      if (!abandons) {
        const ignored = { onDone: () => {}, onRejected: () => {} };
        member?.later(0, () => queue.commands.remove(kept, ignored));
      }
      this.#restart();
    });
  }

  #keepAlive(waiting: Waiting, lease: LeaseId, ttlSec: number): void {
    this.#holder.later((ttlSec * 1_000_000) / 2, () => {
      if (this.#waiting !== waiting) return;
      const ignored = { onRenewed: () => {}, onRejected: () => {} };
      this.#holder.withAnyService((service) => service.leases.renew(lease, ignored));
      this.#keepAlive(waiting, lease, ttlSec);
    });
  }

  #giveUp(): void {
    this.#waiting?.cancel();
    this.#waiting = undefined;
  }
}
