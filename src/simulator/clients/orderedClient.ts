// A client that orders its writes as the typed client does. It pipelines puts, gives them up,
// repeats them at other members, and fences the sessions that it leaves.
import { type EtcdError, errCanceled, isOutcomeUnknown } from "../../base/errors.ts";
import { type CountedFence, GivenUpWrites } from "../../protocol/ordering/givenUpWrites.ts";
import type { LateWrites, OrderedWrite } from "../checkers/lateWrites.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf, type World } from "../world.ts";
import { OrderedConnection } from "./orderedConnection.ts";

/** The number of callers that share the client. Each has one write at a time. */
const callerCount = 2;
const thinkUsMax = 200_000;
/** Callers give up after up to 2^22 µs. All orders of magnitude from 2^10 on are equally likely. */
const patienceBitsMin = 10;
const patienceBitsMax = 22;

export interface OrderedClientParts {
  readonly id: number;
  readonly members: readonly SimMember[];
  readonly checker: LateWrites;
}

interface Attempt {
  readonly write: OrderedWrite;
  /** It is undefined while the write waits for fences. */
  connection: OrderedConnection | undefined;
  hasEnded: boolean;
}

export class OrderedClient {
  readonly #world: World;
  readonly #parts: OrderedClientParts;
  readonly #givenUp = new GivenUpWrites();
  readonly #connections = new Map<SimMember, OrderedConnection>();
  #connectionCount = 0;
  #member: SimMember;
  #isRunning = true;

  constructor(world: World, parts: OrderedClientParts) {
    this.#world = world;
    this.#parts = parts;
    this.#member = anyOf(world, parts.members);
  }

  begin(): void {
    for (let i = 0; i < callerCount; i++) this.#think();
  }

  /** Closes the connections, so that no write remains open. */
  end(): void {
    this.#isRunning = false;
    for (const connection of this.#connections.values()) connection.close();
  }

  #think(): void {
    const { queue, random } = this.#world;
    queue.after(1 + random.integer(random.oneIn(2) ? 100 : thinkUsMax), () => this.#write());
  }

  #write(): void {
    if (!this.#isRunning) return;
    const { queue, random } = this.#world;
    const { checker, id } = this.#parts;
    const attempt = { write: checker.begin(id), connection: undefined, hasEnded: false };

    const bits = patienceBitsMin + random.integer(patienceBitsMax - patienceBitsMin + 1);
    queue.after(random.integer(2 ** bits), () => this.#giveUp(attempt));
    this.#send(attempt);
  }

  #send(attempt: Attempt): void {
    const connection = this.#connect();
    if (attempt.hasEnded || connection === undefined) return;

    const [fence] = this.#givenUp.fencesBefore(connection.name);
    if (fence !== undefined) {
      this.#fence(fence, connection, attempt);
    } else {
      attempt.connection = connection;
      connection.put(attempt.write, (error) => this.#end(attempt, error));
    }
  }

  #fence(fence: CountedFence, { member, name }: OrderedConnection, attempt: Attempt): void {
    const { queue, sites } = this.#world;
    const completion = {
      call: { cancelled: false, address: name },
      onResult: () => {
        sites.count("fence.complete");
        this.#givenUp.onFenced(fence);
        queue.after(0, () => this.#send(attempt));
      },
      onRejected: (error: EtcdError) => queue.after(0, () => this.#end(attempt, error)),
    };
    member.request((service) => service.fence(fence, completion));
  }

  /** @returns undefined while the present member is down. */
  #connect(): OrderedConnection | undefined {
    const member = this.#member;
    const known = this.#connections.get(member);
    if (known?.isOpen) return known;
    if (!member.isUp || !this.#isRunning) return undefined;

    this.#connectionCount++;
    const name = `session ${this.#parts.id}.${this.#connectionCount}`;
    const connection = new OrderedConnection(this.#world, member, name);
    this.#connections.set(member, connection);
    return connection;
  }

  #giveUp(attempt: Attempt): void {
    if (attempt.hasEnded) return;

    const { connection, write } = attempt;
    if (connection !== undefined && this.#world.random.oneIn(4)) connection.close();
    else connection?.cancel(write);
    this.#end(attempt, errCanceled);
  }

  #end(attempt: Attempt, error: EtcdError | undefined): void {
    if (attempt.hasEnded) return;
    attempt.hasEnded = true;

    const { random, sites } = this.#world;
    const { connection, write } = attempt;
    const isUnknown = error !== undefined && connection !== undefined && isOutcomeUnknown(error);
    if (isUnknown) {
      sites.count("fence.givenUp");
      this.#givenUp.add(connection.createFence());
    }
    this.#parts.checker.onEnd(write, { hasFailed: error !== undefined && !isUnknown });

    if (random.oneIn(error === undefined ? 8 : 2)) {
      this.#member = anyOf(this.#world, this.#parts.members);
    }
    this.#think();
  }
}
