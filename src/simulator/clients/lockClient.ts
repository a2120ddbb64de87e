// A client that repeatedly acquires one lock. It cancels calls, repeats them with the same lease
// through any member, and asks for the lock again before its release has been answered. It keeps
// its lease alive, or lets it expire while it waits. Some of its keys are written while their calls
// are in progress.

import type { LeaseId, MemberId } from "../../base/brand.ts";
import { encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { LockChecker } from "../checkers/locks.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { Leaseholder } from "./leaseholder.ts";
import { LockConnection } from "./lockConnection.ts";

const ttlSecMin = 2;
const ttlSecMax = 4;
const timeoutUsMax = 6_000_000;
const holdUsMax = 1_500_000;
const pauseUsMax = 500_000;
const pipelineUsMax = 100_000;
/** Once in so many leases, the client does not renew the lease. */
const expireOneIn = 3;
/** Once in so many times, the client does not release the lock, or does not revoke its lease. */
const abandonOneIn = 8;
/** Once in so many calls, the client continues with a new lease. */
const newLeaseOneIn = 10;
/** Once in so many calls, another call with the same lease runs beside it and is cancelled. */
const duplicateOneIn = 4;
/** Once in so many timeouts, the client does not repeat its call at once. */
const pauseOneIn = 3;
/** These IDs collide neither with those of other clients nor with those that members choose. */
const firstLease = 3n << 60n;

export interface LockClientParts {
  readonly id: number;
  readonly members: readonly SimMember[];
  readonly checker: LockChecker;
  /** Returns the highest revision that any member has applied. */
  readonly latest: () => number;
}

/** Everything that the client does with one lease. */
interface Session {
  readonly lease: LeaseId;
  readonly isCampaign: boolean;
  /** If this is false, most of its calls time out soon. */
  readonly isPatient: boolean;
  readonly isWritten: boolean;
}

export class LockClient {
  readonly #world: World;
  readonly #parts: LockClientParts;
  readonly #holder: Leaseholder;
  readonly #connections = new Map<MemberId, LockConnection>();
  #connectionCount = 0;
  #session: Session | undefined;

  constructor(world: World, parts: LockClientParts) {
    this.#world = world;
    this.#parts = parts;
    const { id, members } = parts;
    this.#holder = new Leaseholder(world, { id, members, firstLease, ttlSecMin, ttlSecMax });
  }

  begin(): void {
    this.#restart();
  }

  /** Abandons its leases, whose expiry ends the calls that still wait. */
  end(): void {
    this.#holder.end();
  }

  /** Calls at a crashed member get no response, and time out. */
  onCrash(id: MemberId): void {
    this.#connections.delete(id);
  }

  /** Usually revokes the old lease, since its key would block other clients until it expires. */
  #restart(): void {
    const lease = this.#session?.lease;
    if (lease !== undefined && !this.#world.random.oneIn(abandonOneIn)) {
      const ignored = { onOutcome: () => {}, onRejected: () => {} };
      const body = encodeLeaseIdRequest(this.#holder.writer, { id: lease }).slice();
      this.#holder.withAnyService((service) =>
        service.propose(CommandKind.leaseRevoke, body, ignored),
      );
    }

    this.#session = undefined;
    this.#holder.later(pauseUsMax, () => this.#grant());
  }

  /** If the response is lost, the lease expires. */
  #grant(): void {
    const { random } = this.#world;
    const { id: lease, ttlSec, body } = this.#holder.nextLease();
    const first = this.#firstOnly();
    const begin = (): void => {
      const isCampaign = random.oneIn(3);
      const isPatient = !random.oneIn(3);
      const isWritten = random.oneIn(3);
      const session = { lease, isCampaign, isPatient, isWritten };
      this.#session = session;
      if (!random.oneIn(expireOneIn)) this.#keepAlive(session, ttlSec);
      this.#lock(session, this.#holder.anyMember());
    };

    this.#holder.later(timeoutUsMax, () => first(() => this.#restart()));
    this.#holder.withAnyService((service) =>
      service.propose(CommandKind.leaseGrant, body, {
        onOutcome: () => first(begin),
        onRejected: () => first(() => this.#restart()),
      }),
    );
  }

  #lock(session: Session, member: SimMember): void {
    const { random } = this.#world;
    const first = this.#firstOnly();
    const cancel = this.#sendLock(session, member, (isGranted) =>
      first(() => (isGranted ? this.#hold(session, member) : this.#restart())),
    );

    // The member may notice a timeout only after the client has repeated its call.
    this.#holder.later(session.isPatient ? timeoutUsMax : this.#shortenRandomly(timeoutUsMax), () =>
      first(() => {
        if (random.oneIn(2)) cancel();
        else this.#holder.later(this.#shortenRandomly(holdUsMax), cancel);

        const next = random.oneIn(2) ? member : this.#holder.anyMember();
        // Only a pause shows whether the cleanup leaves the key.
        if (random.oneIn(pauseOneIn)) {
          this.#holder.later(holdUsMax, () => this.#continue(session, next));
        } else {
          this.#continue(session, next);
        }
      }),
    );

    if (!random.oneIn(duplicateOneIn)) return;
    this.#holder.later(this.#shortenRandomly(holdUsMax), () => {
      const cancelDuplicate = this.#sendLock(session, this.#holder.anyMember(), () => {});
      this.#holder.later(this.#shortenRandomly(holdUsMax), cancelDuplicate);
    });
  }

  #sendLock(
    { lease, isCampaign, isWritten }: Session,
    member: SimMember,
    onEnd: (isGranted: boolean) => void,
  ): () => void {
    const value = isCampaign ? Buffer.from(`v${this.#world.random.integer(2)}`) : undefined;
    return this.#send(member, (connection) => {
      if (isWritten) connection.writeContinuously(lease);
      return connection.lock(lease, value, onEnd);
    });
  }

  #hold(session: Session, member: SimMember): void {
    const { random } = this.#world;
    this.#holder.later(random.oneIn(4) ? holdUsMax : this.#shortenRandomly(holdUsMax), () => {
      if (random.oneIn(abandonOneIn)) this.#restart();
      else this.#release(session, member);
    });
  }

  /** The next call may precede the response: it is then pipelined, or the release is cancelled. */
  #release(session: Session, member: SimMember): void {
    const { random } = this.#world;
    const first = this.#firstOnly();
    const form = random.oneIn(4) ? "txn" : "unlock";
    const cancel = this.#send(member, (connection) => {
      for (let i = random.integer(3); i > 0; i--) connection.sendIdleWrite();
      return connection.release(session.lease, form, () =>
        first(() => this.#continue(session, member)),
      );
    });

    this.#holder.later(this.#shortenRandomly(pipelineUsMax), () =>
      first(() => {
        if (random.oneIn(3)) cancel();
        this.#continue(session, member);
      }),
    );
  }

  #continue(session: Session, member: SimMember): void {
    if (this.#world.random.oneIn(newLeaseOneIn)) this.#restart();
    else this.#lock(session, member);
  }

  /** Sends a request over the connection to a member. @returns a function that cancels it. */
  #send(member: SimMember, request: (connection: LockConnection) => () => void): () => void {
    let cancel = (): void => {};
    let used: LockConnection | undefined;
    if (!member.isUp) return cancel;

    member.request((service) => {
      const { id, checker, latest } = this.#parts;
      used = this.#connections.get(member.id);
      if (used === undefined) {
        this.#connectionCount++;
        const address = `lock client ${id}.${this.#connectionCount}`;
        used = new LockConnection(this.#world, { address, member, service, checker, latest });
        this.#connections.set(member.id, used);
      }
      cancel = request(used);
    });

    return () =>
      member.later(0, () => {
        if (used === this.#connections.get(member.id)) cancel();
      });
  }

  #keepAlive(session: Session, ttlSec: number): void {
    this.#holder.later((ttlSec * 1_000_000) / 2, () => {
      if (this.#session !== session) return;
      const ignored = { onRenewed: () => {}, onRejected: () => {} };
      this.#holder.withAnyService((service) => service.leases.renew(session.lease, ignored));
      this.#keepAlive(session, ttlSec);
    });
  }

  /**
   * Divides a time by up to 256, so that delays both shorter and longer than a commit are common.
   */
  #shortenRandomly(us: number): number {
    return us >> this.#world.random.integer(9);
  }

  /** Returns a function that runs only the first step it gets, such as a response or a timeout. */
  #firstOnly(): (step: () => void) => void {
    let isOver = false;
    return (step) => {
      if (isOver || !this.#holder.isRunning) return;
      isOver = true;
      step();
    };
  }
}
