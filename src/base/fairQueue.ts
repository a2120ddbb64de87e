// A queue that is shared between clients by the cost of their items, with deficit round robin
// (Shreedhar and Varghese, 1995). The items of one client stay in order.
import { Fifo } from "./fifo.ts";

interface Flow<Client, Item> {
  readonly client: Client;
  readonly items: Fifo<Item>;
  /** The cost that the client may still use in this round; negative after `charge`. */
  deficit: number;
  /** Of all its items. */
  cost: number;
}

export interface ClientBacklog<Client> {
  readonly client: Client;
  readonly count: number;
  readonly cost: number;
}

export class FairQueue<Client, Item> {
  readonly #quantum: number;
  readonly #costOf: (item: Item) => number;
  readonly #flows = new Map<Client, Flow<Client, Item>>();
  /** The clients after the current one. It may contain some whose items were removed. */
  readonly #rotation = new Fifo<Flow<Client, Item>>();
  #current: Flow<Client, Item> | undefined;
  #heaviest: Flow<Client, Item> | undefined;
  #length = 0;

  /**
   * @param quantum the cost that each client may use per round.
   * @param costOf must be positive, and the same in every call. The time to take an item grows with
   * the ratio of its cost to the quantum.
   */
  constructor(quantum: number, costOf: (item: Item) => number) {
    this.#quantum = quantum;
    this.#costOf = costOf;
  }

  get length(): number {
    return this.#length;
  }

  /** The client whose items cost most. Between two searches, only an arrival can replace it. */
  get heaviest(): ClientBacklog<Client> | undefined {
    if (this.#heaviest === undefined) for (const flow of this.#flows.values()) this.#noteCost(flow);
    return this.#heaviest && backlogOf(this.#heaviest);
  }

  backlogs(): readonly ClientBacklog<Client>[] {
    return [...this.#flows.values()].map(backlogOf);
  }

  oldestOf(client: Client): Item | undefined {
    return this.#flows.get(client)?.items.first;
  }

  costOf(client: Client): number {
    return this.#flows.get(client)?.cost ?? 0;
  }

  push(client: Client, item: Item): void {
    let flow = this.#flows.get(client);
    if (flow === undefined) {
      flow = { client, items: new Fifo(), deficit: 0, cost: 0 };
      this.#flows.set(client, flow);
      this.#rotation.push(flow);
    }
    flow.items.push(item);
    flow.cost += this.#costOf(item);
    this.#length++;
    if (this.#heaviest !== undefined) this.#noteCost(flow);
  }

  /** Removes the item whose turn it is. */
  shift(): Item | undefined {
    while (this.#length > 0) {
      const flow = this.#current;
      const item = flow?.items.first;
      if (flow !== undefined && item !== undefined) {
        const cost = this.#costOf(item);
        if (cost <= flow.deficit) {
          flow.deficit -= cost;
          return this.#removed(flow, flow.items.shift());
        }
        this.#rotation.push(flow);
      }
      this.#current = this.#rotation.shift();
      if (this.#current !== undefined) this.#current.deficit += this.#quantum;
    }
    return undefined;
  }

  /** Adds a cost that became known afterwards to the client of the last `shift`. */
  charge(cost: number): void {
    if (this.#current !== undefined) this.#current.deficit -= cost;
  }

  removeNewest(client: Client): Item | undefined {
    const flow = this.#flows.get(client);
    return flow && this.#removed(flow, flow.items.pop());
  }

  /** Removes the oldest items of each client, as long as they match. */
  removeWhile(matches: (item: Item) => boolean): Item[] {
    const removed: Item[] = [];
    for (const flow of this.#flows.values()) {
      for (
        let item = flow.items.first;
        item !== undefined && matches(item);
        item = flow.items.first
      ) {
        this.#removed(flow, flow.items.shift());
        removed.push(item);
      }
    }
    this.#heaviest = undefined;
    return removed;
  }

  #removed(flow: Flow<Client, Item>, item: Item | undefined): Item | undefined {
    if (item === undefined) return undefined;
    flow.cost -= this.#costOf(item);
    if (flow.items.length === 0) {
      this.#flows.delete(flow.client);
      if (this.#heaviest === flow) this.#heaviest = undefined;
    }
    if (--this.#length === 0) this.#rotation.clear();
    return item;
  }

  #noteCost(flow: Flow<Client, Item>): void {
    if (this.#heaviest === undefined || flow.cost > this.#heaviest.cost) this.#heaviest = flow;
  }
}

const backlogOf = <Client>({
  client,
  items,
  cost,
}: Flow<Client, unknown>): ClientBacklog<Client> => ({
  client,
  count: items.length,
  cost,
});
