// Which lease each key belongs to, and which keys each lease has. Both are plain lists: a Map or a
// Set of a million keys would block the thread whenever it grows or shrinks.

export interface Holder {
  /** Slots of the attached keys, in no order. Most leases have only one, which needs no list. */
  slots: number | number[] | undefined;
}

interface Page<Lease> {
  readonly leases: (Lease | undefined)[];
  /** Position of each slot in the list of its lease. */
  readonly positions: number[];
  count: number;
}

const pageBits = 8;
const pageSlots = 1 << pageBits;
const pageMask = pageSlots - 1;

export class Attachments<Lease extends Holder> {
  readonly #pages = new Map<number, Page<Lease>>();
  /** The last page that became empty, so that a key that comes and goes allocates nothing. */
  #sparePage: Page<Lease> | undefined;
  count = 0;

  leaseOf(slot: number): Lease | undefined {
    return this.#pages.get(slot >>> pageBits)?.leases[slot & pageMask];
  }

  /** @param slot must not be attached. */
  attach(lease: Lease, slot: number): void {
    const page = this.#getOrAddPage(slot);
    if (lease.slots === undefined) lease.slots = slot;
    else if (typeof lease.slots === "number") lease.slots = [lease.slots, slot];
    else lease.slots.push(slot);
    page.leases[slot & pageMask] = lease;
    page.positions[slot & pageMask] = typeof lease.slots === "number" ? 0 : lease.slots.length - 1;
    page.count++;
    this.count++;
  }

  detach(slot: number): void {
    const lease = this.leaseOf(slot);
    if (lease === undefined) return;

    const page = this.#getOrAddPage(slot);
    if (typeof lease.slots === "object" && lease.slots.length > 1) {
      const position = page.positions[slot & pageMask] ?? 0;
      const last = lease.slots.pop() ?? slot;
      if (last !== slot) lease.slots[position] = last;
      this.#getOrAddPage(last).positions[last & pageMask] = position;
    } else {
      lease.slots = undefined;
    }

    page.leases[slot & pageMask] = undefined;
    this.count--;
    page.count--;
    if (page.count > 0) return;

    this.#pages.delete(slot >>> pageBits);
    this.#sparePage = page;
  }

  #getOrAddPage(slot: number): Page<Lease> {
    const found = this.#pages.get(slot >>> pageBits);
    if (found !== undefined) return found;

    const page = this.#sparePage ?? {
      leases: new Array<Lease | undefined>(pageSlots).fill(undefined),
      positions: new Array<number>(pageSlots).fill(0),
      count: 0,
    };
    this.#sparePage = undefined;
    this.#pages.set(slot >>> pageBits, page);
    return page;
  }
}
