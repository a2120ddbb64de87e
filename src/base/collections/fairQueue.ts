// A queue that is shared by the cost of its items: between users, and within a user between its
// connections. Both levels use deficit round robin (Shreedhar and Varghese, 1995). The items of one
// client stay in order.
import { Fifo } from "./fifo.ts";

/** A key that is a string also names the client in reports. */
export type ClientKey = string | object;

/** Two clients are the same if both keys are. */
export interface Client {
  /** The user, or the connection of a client that is not authenticated. */
  readonly group: ClientKey;
  readonly connection: ClientKey;
}

/** The items of one group. */
export interface ClientBacklog {
  readonly client: ClientKey;
  readonly count: number;
  readonly cost: number;
}

/** The part of the queue that belongs to a group or a connection. */
interface Share<Contents> {
  readonly key: ClientKey;
  readonly contents: Contents;
  /** The cost that it may still use in this round; negative after `charge`. */
  deficit: number;
  count: number;
  cost: number;
}

export interface QueueLimit<Item> {
  /** Whether items must leave before one with this cost is added. */
  readonly isFull: (cost: number) => boolean;
  /** Receives an item that was evicted, or not added. */
  readonly reject: (item: Item) => void;
}

export class FairQueue<Item> {
  readonly #costOf: (item: Item) => number;
  readonly #groups: Level<Level<Fifo<Item>>>;
  readonly #limit: QueueLimit<Item> | undefined;
  #length = 0;
  #cost = 0;

  /**
   * @param quantum the cost that each client may use per round.
   * @param costOf must be positive, and the same in every call. The time to take an item grows with
   * the ratio of its cost to the quantum.
   */
  constructor(quantum: number, costOf: (item: Item) => number, limit?: QueueLimit<Item>) {
    this.#costOf = costOf;
    this.#limit = limit;
    this.#groups = new Level(quantum, () => new Level(quantum, () => new Fifo<Item>()));
  }

  get length(): number {
    return this.#length;
  }

  /** The total cost of all items. */
  get cost(): number {
    return this.#cost;
  }

  backlogs(): readonly ClientBacklog[] {
    const groups = [...this.#groups.shares.values()];
    return groups.map(({ key, count, cost }) => ({ client: key, count, cost }));
  }

  /** The cost of the client's items. */
  costOf({ group, connection }: Client): number {
    return this.#groups.shares.get(group)?.contents.shares.get(connection)?.cost ?? 0;
  }

  /**
   * A full queue first rejects the newest items of heavier clients.
   * @returns false if there are none, so that it has rejected this item.
   */
  push(client: Client, item: Item): boolean {
    const cost = this.#costOf(item);
    while (this.#limit?.isFull(cost) === true) {
      const evicted = this.#evictFor(client, cost);
      this.#limit.reject(evicted ?? item);
      if (evicted === undefined) return false;
    }

    const connections = this.#groups.add(client.group, cost);
    const items = connections.add(client.connection, cost);
    items.push(item);
    this.#length++;
    this.#cost += cost;
    return true;
  }

  /** Removes the item whose turn it is. */
  shift(): Item | undefined {
    const group = this.#groups.next(this.#nextCostOfGroup);
    const connection = group?.contents.next(this.#nextCostOfConnection);
    const item = connection?.contents.shift();
    if (group === undefined || connection === undefined || item === undefined) return undefined;

    this.charge(this.#costOf(item));
    return this.#countRemoval(group, connection, item);
  }

  /** Adds a cost that became known afterwards to the client of the last `shift`. */
  charge(cost: number): void {
    const connections = this.#groups.charge(cost);
    connections?.charge(cost);
  }

  /**
   * Makes space in a full queue: removes the newest item of the heaviest connection of the heaviest
   * group, if that is heavier than `client` would be with `cost` more.
   * @returns undefined if the new item must be rejected instead.
   */
  #evictFor(client: Client, cost: number): Item | undefined {
    const own = this.#groups.shares.get(client.group);
    const group = this.#groups.heavierThan((own?.cost ?? 0) + cost) ?? own;
    if (group === undefined) return undefined;

    const costToExceed = group === own ? this.costOf(client) + cost : 0;
    const connection = group.contents.heavierThan(costToExceed);
    const item = connection?.contents.pop();
    if (connection === undefined || item === undefined) return undefined;
    return this.#countRemoval(group, connection, item);
  }

  /** Removes the oldest items of each client, as long as they match. */
  removeWhile(matches: (item: Item) => boolean): Item[] {
    const removed: Item[] = [];
    for (const group of this.#groups.shares.values()) {
      for (const connection of group.contents.shares.values()) {
        const items = connection.contents;
        for (let item = items.first; item !== undefined && matches(item); item = items.first) {
          items.shift();
          removed.push(this.#countRemoval(group, connection, item));
        }
      }
    }
    return removed;
  }

  readonly #nextCostOfConnection = ({ first }: Fifo<Item>): number =>
    first === undefined ? 0 : this.#costOf(first);

  readonly #nextCostOfGroup = (connections: Level<Fifo<Item>>): number => {
    const connection = connections.next(this.#nextCostOfConnection);
    return connection === undefined ? 0 : this.#nextCostOfConnection(connection.contents);
  };

  #countRemoval(group: Share<Level<Fifo<Item>>>, connection: Share<Fifo<Item>>, item: Item): Item {
    const cost = this.#costOf(item);
    group.contents.subtract(connection, cost);
    this.#groups.subtract(group, cost);
    this.#length--;
    this.#cost -= cost;
    return item;
  }
}

/** One level of the round robin. A share exists while it has items. */
class Level<Contents> {
  readonly shares = new Map<ClientKey, Share<Contents>>();
  readonly #quantum: number;
  readonly #newContents: () => Contents;
  /** The shares after the current one. It may contain some whose items were removed. */
  readonly #rotation = new Fifo<Share<Contents>>();
  #current: Share<Contents> | undefined;
  /** The result of the last search, and its cost at that time. */
  #heaviest: Share<Contents> | undefined;
  #heaviestCost = 0;

  constructor(quantum: number, newContents: () => Contents) {
    this.#quantum = quantum;
    this.#newContents = newContents;
  }

  /** Counts an item, which the caller then puts into the returned contents. */
  add(key: ClientKey, cost: number): Contents {
    let share = this.shares.get(key);
    if (share === undefined) {
      share = { key, contents: this.#newContents(), deficit: 0, count: 0, cost: 0 };
      this.shares.set(key, share);
      this.#rotation.push(share);
    }

    share.count++;
    share.cost += cost;
    if (this.#heaviest !== undefined) this.#noteCost(share);
    return share.contents;
  }

  subtract(share: Share<Contents>, cost: number): void {
    share.cost -= cost;
    share.count--;
    if (share.count === 0) this.shares.delete(share.key);
    if (this.shares.size === 0) this.#rotation.clear();
    if (share === this.#heaviest && 2 * share.cost <= this.#heaviestCost) {
      this.#heaviest = undefined;
    }
  }

  /** The share whose turn it is. It stays the same until it is charged. */
  next(nextCostOf: (contents: Contents) => number): Share<Contents> | undefined {
    while (this.shares.size > 0) {
      const share = this.#current;
      if (share !== undefined && share.count > 0) {
        if (nextCostOf(share.contents) <= share.deficit) return share;
        this.#rotation.push(share);
      }
      this.#current = this.#rotation.shift();
      if (this.#current !== undefined) this.#current.deficit += this.#quantum;
    }
    return undefined;
  }

  /**
   * @returns the contents of the share that was charged, which is the result of the last `next`.
   */
  charge(cost: number): Contents | undefined {
    if (this.#current !== undefined) this.#current.deficit -= cost;
    return this.#current?.contents;
  }

  /**
   * The heaviest share, if it costs more than `cost`. The search is repeated only when its result
   * has lost half of its cost, so the result is within a factor of two of the heaviest.
   */
  heavierThan(cost: number): Share<Contents> | undefined {
    if (this.#heaviest === undefined) {
      for (const share of this.shares.values()) this.#noteCost(share);
    }
    return this.#heaviest !== undefined && this.#heaviest.cost > cost ? this.#heaviest : undefined;
  }

  #noteCost(share: Share<Contents>): void {
    if (this.#heaviest !== undefined && share.cost <= this.#heaviestCost) return;
    this.#heaviest = share;
    this.#heaviestCost = share.cost;
  }
}
