// A client with one lease at a time: it is granted, a key is attached, it is kept alive through any
// member, and in the end revoked or abandoned. The key of a disposable lease is first deleted and
// written again a few times.

import { emptyBytes, utf8Bytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errLeaseNotFound,
  errNoSpace,
  errTooManyLeases,
  errUserEmpty,
} from "../../base/errors.ts";
import { isDisposableId } from "../../member/leases/disposableIds.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeDeleteRangeRequest, encodePutRequest } from "../../protocol/proto/encodeRequests.ts";
import { encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import type { HeldLease, LeaseChecker } from "../checkers/leases.ts";
import { Violation } from "../checkers/violation.ts";
import { mayRunOutOfSpace } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { Leaseholder } from "./leaseholder.ts";
import { putRequest } from "./requests.ts";

const name = "leases";
const ttlSecMin = 2;
const ttlSecMax = 5;
/** One renewal in this many is late, perhaps too late. */
const lateRenewalOneIn = 4;
/** The timeout of a request. */
const timeoutUs = 1_500_000;
const pauseUsMax = 1_000_000;
/** The key of a disposable lease stays after one in this many puts. */
const lastPutOneIn = 10;
/** The IDs are above all that members choose, and far beyond what a number holds exactly. */
const firstLease = 1n << 61n;

/** Receives the outcome of a request; undefined if it is unknown. */
type OnDone = (result: "done" | undefined) => void;

export class LeaseClient {
  readonly #world: World;
  readonly #checker: LeaseChecker;
  readonly #holder: Leaseholder;

  constructor(
    world: World,
    parts: { id: number; members: readonly SimMember[]; checker: LeaseChecker },
  ) {
    this.#world = world;
    const { id, members, checker } = parts;
    this.#checker = checker;
    this.#holder = new Leaseholder(world, { id, members, firstLease, ttlSecMin, ttlSecMax });
  }

  begin(): void {
    this.#holder.later(pauseUsMax, () => this.#grant());
  }

  /** Abandons its lease. */
  end(): void {
    this.#holder.end();
  }

  #grant(): void {
    const { id, ttlSec, body } = this.#holder.nextLease(this.#world.random.oneIn(3));
    const lease = this.#checker.open(id);
    const { sites, queue } = this.#world;
    const callUs = queue.nowUs;

    this.#propose(CommandKind.leaseGrant, body, {
      onOutcome: (outcome) => {
        if (outcome.kind !== "leaseGrant") throw new Violation(name, "a grant has no lease");
        sites.count("lease.grant");
        lease.onTtlGranted(callUs, outcome.ttlSec);
      },
      onRejected: (error) => {
        throw new Violation(name, `a grant is rejected: ${error.message}`);
      },
      next: (result) => {
        if (result === "done") this.#attach(lease, ttlSec);
        else this.#holder.later(pauseUsMax, () => this.#grant());
      },
    });
  }

  #attach(lease: HeldLease, ttlSec: number): void {
    const request = { ...putRequest(lease.key, "", false), lease: lease.id };
    const body = encodePutRequest(this.#holder.writer, request).slice();
    this.#propose(CommandKind.put, body, {
      onOutcome: () => this.#world.sites.count("lease.attach"),
      onRejected: (error) => this.#onRejected(lease, error),
      next: (result) => {
        const mayDetach = result === "done" && lease.keyExists && isDisposableId(lease.id);
        if (mayDetach && !this.#world.random.oneIn(lastPutOneIn)) this.#detach(lease, ttlSec);
        else this.#hold(lease, ttlSec);
      },
    });
  }

  #detach(lease: HeldLease, ttlSec: number): void {
    lease.onDetach();
    const request = { key: utf8Bytes(lease.key), rangeEnd: emptyBytes, prevKv: false };
    const body = encodeDeleteRangeRequest(this.#holder.writer, request).slice();
    this.#propose(CommandKind.deleteRange, body, {
      onOutcome: () => {},
      onRejected: (error) => this.#onRejected(lease, error),
      next: (result) =>
        result === "done" ? this.#attach(lease, ttlSec) : this.#hold(lease, ttlSec),
    });
  }

  /** After a delay, usually renews the lease, and sometimes queries, revokes or abandons it. */
  #hold(lease: HeldLease, ttlSec: number): void {
    const { random, sites } = this.#world;
    // A late renewal arrives at about the time of expiry.
    const share = random.oneIn(lateRenewalOneIn) ? 1.5 : 0.5;
    this.#holder.later(ttlSec * 1_000_000 * share, () => {
      const kind = random.integer(10);
      const again = (): void => this.#hold(lease, ttlSec);
      if (kind < 7) {
        this.#renew(lease, again);
      } else if (kind === 7) {
        this.#timeToLive(lease, again);
      } else {
        if (kind === 8) this.#revoke(lease);
        else sites.count("lease.abandon");
        this.#holder.later(pauseUsMax, () => this.#grant());
      }
    });
  }

  #renew(lease: HeldLease, then: () => void): void {
    const callUs = this.#world.queue.nowUs;
    this.#request(then, (service, done) =>
      service.leases.renew(lease.id, {
        onRenewed: (_, { ttlSec }) => {
          this.#world.sites.count("lease.renew");
          if (ttlSec > 0) lease.onTtlGranted(callUs, ttlSec);
          else lease.onExpired();
          done("done");
        },
        onRejected: () => done(undefined),
      }),
    );
  }

  #timeToLive(lease: HeldLease, then: () => void): void {
    this.#request(then, (service, done) =>
      service.leases.timeToLive(
        lease.id,
        { keys: true },
        {
          onResponse: ({ ttlSec }) => {
            if (ttlSec < 0) lease.onExpired();
            done("done");
          },
          onRejected: () => done(undefined),
        },
      ),
    );
  }

  #revoke(lease: HeldLease): void {
    lease.onRevoke();
    const body = encodeLeaseIdRequest(this.#holder.writer, { id: lease.id }).slice();
    this.#propose(CommandKind.leaseRevoke, body, {
      onOutcome: () => this.#world.sites.count("lease.revoke"),
      onRejected: (error) => this.#onRejected(lease, error),
      next: () => {},
    });
  }

  #onRejected(lease: HeldLease, error: EtcdError): void {
    if (error !== errLeaseNotFound) {
      throw new Violation(name, `lease ${lease.id} is rejected: ${error.message}`);
    }
    lease.onExpired();
  }

  /** The quota was reached, or authentication was enabled after the request was proposed. */
  #isExpected(error: EtcdError): boolean {
    const { features } = this.#world.config;
    return (
      (error === errNoSpace && mayRunOutOfSpace(features)) ||
      (error === errUserEmpty && features.userClients > 0)
    );
  }

  #propose(
    kind: CommandKind,
    body: Uint8Array,
    on: {
      /** Receives the outcome of a command that was applied and not rejected. */
      readonly onOutcome: (outcome: Outcome) => void;
      readonly onRejected: (error: EtcdError) => void;
      readonly next: OnDone;
    },
  ): void {
    this.#request(on.next, (service, done) =>
      service.propose(kind, body, {
        onOutcome: (outcome) => {
          if (outcome.kind === "rejected" && this.#isExpected(outcome.error)) {
            done(undefined);
            return;
          }

          if (outcome.kind === "rejected") on.onRejected(outcome.error);
          else on.onOutcome(outcome);
          done("done");
        },
        onRejected: (error) => {
          if (error === errTooManyLeases) this.#world.sites.count("lease.tooMany");
          done(undefined);
        },
      }),
    );
  }

  /** Sends a request to any member. `then` is called once, even if no response arrives. */
  #request(then: OnDone, act: (service: MemberService, done: OnDone) => void): void {
    let isOver = false;
    const done: OnDone = (result) => {
      if (isOver) return;
      isOver = true;
      if (this.#holder.isRunning) then(result);
    };

    this.#world.queue.after(timeoutUs, () => done(undefined));
    this.#holder.withAnyService((service) => act(service, done));
  }
}
