// The part of the key space that the page has loaded: the beginning of each open folder.
import { computed, signal } from "@preact/signals";
import type { KeyEntry, Slice } from "../../protocol/inspect/protocol.ts";

type Listing = Slice<KeyEntry, string>;

/** Reads the entries of a folder from a key on. */
export type ReadFolder = (place: Place, signal: AbortSignal) => Promise<Listing>;

export interface Place {
  readonly prefix: string;
  readonly from: string;
}

/** A row is also the `Place` from which a read loads or refreshes it. */
export interface Row extends Place {
  readonly id: string;
  readonly depth: number;
  /** This is undefined in a placeholder for the part of a folder that is not loaded yet. */
  readonly entry: KeyEntry | undefined;
  readonly isOpen: boolean;
}

/** The open folders, each with the number of its loaded entries. */
export type Extent = readonly { readonly prefix: string; readonly count: number }[];

const unread: Listing = { items: [], next: "" };
const revealedRowsMax = 20_000;
const revealedDepthMax = 32;

export class KeyTree {
  readonly #read: ReadFolder;
  /** The open folders, by prefix. */
  readonly #folders = signal<ReadonlyMap<string, Listing>>(new Map([["", unread]]));
  readonly rows = computed(() => this.#buildRows("", 0));

  constructor(read: ReadFolder) {
    this.#read = read;
  }

  get extent(): Extent {
    return [...this.#folders.value].map(([prefix, { items }]) => ({ prefix, count: items.length }));
  }

  /** Opens and loads the folders of an earlier tree, up to `revealedRowsMax` rows. */
  async restore(extent: Extent, signal: AbortSignal): Promise<void> {
    const counts = new Map(extent.map(({ prefix, count }) => [prefix, count]));
    for (const prefix of counts.keys()) this.#open(prefix);

    const countLoaded = (prefix: string): number =>
      this.#folders.value.get(prefix)?.items.length ?? 0;
    await this.#loadWhile(({ prefix }) => countLoaded(prefix) < (counts.get(prefix) ?? 0), signal);
  }

  toggle(prefix: string): void {
    const folders = new Map(this.#folders.value);
    if (folders.has(prefix)) folders.delete(prefix);
    else folders.set(prefix, unread);
    this.#folders.value = folders;
  }

  /** Opens the folders that hold a key. */
  reveal(key: string, separator: string): void {
    for (const prefix of listFoldersOf(key, separator)) this.#open(prefix);
  }

  /** Lists the open folders that no closed one hides, in the order in which they were opened. */
  listOpenFolders(separator: string): readonly string[] {
    const folders = this.#folders.value;
    const isShown = (prefix: string): boolean =>
      listFoldersOf(prefix, separator).every((parent) => folders.has(parent));
    return [...folders.keys()].filter((prefix) => prefix !== "" && isShown(prefix));
  }

  /**
   * Loads the open folders up to a key, unless that would take more than `revealedRowsMax` rows.
   */
  loadUpTo(key: string, signal: AbortSignal): Promise<void> {
    return this.#loadWhile(({ prefix, from }) => key.startsWith(prefix) && from <= key, signal);
  }

  async load(place: Place, signal: AbortSignal): Promise<void> {
    const { prefix, from } = place;
    const read = await this.#read({ prefix, from }, signal);

    const known = this.#folders.value.get(prefix);
    // The folder was closed or shortened meanwhile: what was read would follow a gap.
    if (known === undefined || (known.next !== undefined && from > known.next)) return;
    this.#folders.value = new Map(this.#folders.value).set(prefix, mergeListing(known, from, read));
  }

  /** Adds, changes or removes the entry of one key within the loaded part of the top folder. */
  replace(key: string, entry: KeyEntry | undefined): void {
    const { items, next } = this.#folders.value.get("") ?? unread;
    if (next !== undefined && key >= next) return;

    const before = items.filter((item) => item.key < key);
    const after = items.filter((item) => item.key > key);
    const listing = { items: before.concat(entry ?? [], after), next };
    this.#folders.value = new Map(this.#folders.value).set("", listing);
  }

  #open(prefix: string): void {
    if (!this.#folders.value.has(prefix)) this.toggle(prefix);
  }

  async #loadWhile(isNeeded: (rest: Place) => boolean, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.rows.value.length < revealedRowsMax) {
      const rest = this.rows.value.find((row) => row.entry === undefined && isNeeded(row));
      if (rest === undefined) return;
      await this.load(rest, signal);
    }
  }

  #buildRows(prefix: string, depth: number): readonly Row[] {
    const folders = this.#folders.value;
    const { items, next } = folders.get(prefix) ?? unread;
    const rows = items.flatMap((entry, i): readonly Row[] => {
      const isOpen = entry.kind === "folder" && folders.has(entry.key);
      const from = i === 0 ? "" : entry.key;
      const row = { id: `${depth} ${entry.key}`, prefix, from, depth, entry, isOpen };
      return isOpen ? [row, ...this.#buildRows(entry.key, depth + 1)] : [row];
    });

    if (next === undefined) return rows;
    return [
      ...rows,
      { id: `rest ${prefix}`, prefix, from: next, depth, entry: undefined, isOpen: false },
    ];
  }
}

/** Returns the prefixes of the folders that hold a key, the outermost first. */
function listFoldersOf(key: string, separator: string): readonly string[] {
  if (separator === "") return [];

  const prefixes: string[] = [];
  let prefix = "";
  for (const name of key.split(separator, revealedDepthMax).slice(0, -1)) {
    prefix += name + separator;
    prefixes.push(prefix);
  }
  return prefixes;
}

/** Merges a new read into a listing. Later entries are kept only if they follow without a gap. */
function mergeListing(known: Listing, from: string, read: Listing): Listing {
  const items = [...known.items.filter(({ key }) => key < from), ...read.items];
  const joint = known.items.findIndex(({ key }) => key === read.next);
  if (joint < 0) return { items, next: read.next };
  return { items: [...items, ...known.items.slice(joint)], next: known.next };
}
