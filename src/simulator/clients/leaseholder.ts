// What all clients with leases share: delays, lease IDs and the choice of a member.

import { LeaseId } from "../../base/brand.ts";
import { toDisposableId } from "../../member/leases/disposableIds.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeLeaseGrantRequest } from "../../protocol/proto/leaseCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";

/** Size of each client's range of lease IDs. */
const idsPerClient = 1_000_000n;

export interface LeaseholderParts {
  readonly id: number;
  readonly members: readonly SimMember[];
  /** The lowest lease ID of all clients of this kind. */
  readonly firstLease: bigint;
  readonly ttlSecMin: number;
  readonly ttlSecMax: number;
}

/** A lease grant request. */
export interface LeaseRequest {
  readonly id: LeaseId;
  readonly ttlSec: number;
  readonly body: Uint8Array;
}

export class Leaseholder {
  readonly writer = new Writer();
  readonly #world: World;
  readonly #parts: LeaseholderParts;
  #nextId: bigint;
  #running = true;

  constructor(world: World, parts: LeaseholderParts) {
    this.#world = world;
    this.#parts = parts;
    this.#nextId = parts.firstLease + BigInt(parts.id) * idsPerClient;
  }

  get isRunning(): boolean {
    return this.#running;
  }

  /** Abandons its leases. */
  end(): void {
    this.#running = false;
  }

  /** Runs `act` after a random delay, unless this client has stopped by then. */
  later(usMax: number, act: () => void): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(usMax), () => {
      if (this.#running) act();
    });
  }

  nextLease(isDisposable = false): LeaseRequest {
    const { ttlSecMin, ttlSecMax } = this.#parts;
    const number = this.#nextId - this.#parts.firstLease;
    const id = isDisposable ? toDisposableId(number << 24n) : LeaseId(this.#nextId);
    this.#nextId++;

    const ttlSec = ttlSecMin + this.#world.random.integer(ttlSecMax - ttlSecMin + 1);
    return { id, ttlSec, body: encodeLeaseGrantRequest(this.writer, { id, ttlSec }).slice() };
  }

  anyMember(): SimMember {
    return anyOf(this.#world, this.#parts.members);
  }

  withAnyService(act: (service: MemberService) => void): void {
    this.anyMember().request(act);
  }
}
