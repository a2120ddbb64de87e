// The nodes of a branch or leaf that may be damaged (drawn in lmdbPages.ts). Nodes are named by
// their position in the order of keys, so that millions of rows need no views.
import { rowHeadBytes } from "../tables.ts";
import { NodeFlag, nodeHeadBytes, PageFlag, type PageLayout } from "./lmdbPages.ts";

/** A node of a leaf. */
export interface Node {
  readonly flags: number;
  readonly key: Buffer;
  readonly dataOffset: number;
  readonly dataBytes: number;
}

/** Bytes [from, to) of a page. */
export interface NodeKey {
  readonly view: DataView;
  readonly from: number;
  readonly to: number;
}

/** Holds a copy of one page at a time. */
export class NodePage {
  readonly bytes: Buffer;
  readonly #view: DataView;
  readonly #layout: PageLayout;
  readonly #offsets: Int32Array;
  number = 0;
  count = 0;
  /** The nodes fill the page from here on. */
  nodesOffset = 0;

  constructor(layout: PageLayout, pageBytes: number) {
    this.#layout = layout;
    this.bytes = Buffer.alloc(pageBytes);
    this.#view = new DataView(this.bytes.buffer);
    this.#offsets = new Int32Array(pageBytes / 2);
  }

  /**
   * Call it after a page was read into `bytes`.
   * @returns what is wrong with the page's layout; its nodes may be read only if nothing is.
   */
  load(number: number, isLeaf: boolean): string | undefined {
    this.number = number;
    const { headBytes, flagsOffset, nodeOffsetBase, overflowReferenceBytes } = this.#layout;
    const pageBytes = this.bytes.length;
    if (this.#u16(flagsOffset) !== (isLeaf ? PageFlag.leaf : PageFlag.branch)) {
      return "wrong type of page";
    }

    const lower = this.#u16(flagsOffset + 2) + nodeOffsetBase;
    const upper = this.#u16(flagsOffset + 4) + nodeOffsetBase;
    const isSound = lower > headBytes && lower % 2 === 0 && lower <= upper;
    if (!isSound || upper > pageBytes) return "invalid node area";
    this.count = (lower - headBytes) >>> 1;
    this.nodesOffset = upper;

    let length = 0;
    for (let i = 0; i < this.count; i++) {
      const at = this.#u16(headBytes + 2 * i) + nodeOffsetBase;
      if (at < upper || at % 2 !== 0 || at + nodeHeadBytes > pageBytes) {
        return "invalid position of a row";
      }
      this.#offsets[i] = at;

      let end = this.dataOffset(i);
      if (isLeaf) {
        end += (this.#flags(i) & NodeFlag.big) !== 0 ? overflowReferenceBytes : this.dataBytes(i);
      }
      if (end > pageBytes) return "a row exceeds its page";
      length += (end - at + 1) & ~1;
    }

    // Nodes fill their area without gaps, so a wrong sum means that two overlap.
    return length === pageBytes - upper ? undefined : "rows overlap";
  }

  nodeAt(i: number): number {
    return this.#offsets[i] ?? 0;
  }

  key(i: number): NodeKey {
    return { view: this.#view, from: this.nodeAt(i) + nodeHeadBytes, to: this.dataOffset(i) };
  }

  keyBytes(i: number): number {
    return this.#u16(this.nodeAt(i) + 6);
  }

  dataOffset(i: number): number {
    const at = this.nodeAt(i);
    return at + nodeHeadBytes + this.#u16(at + 6);
  }

  dataBytes(i: number): number {
    return this.#view.getUint32(this.nodeAt(i), true);
  }

  /** The page to which a node of a branch leads. */
  child(i: number): number {
    return this.dataBytes(i) + this.#flags(i) * 2 ** 32;
  }

  /** Whether the node's data lie in this page, and frame a row with the node's key. */
  isPlainRow(i: number): boolean {
    const length = this.keyBytes(i);
    const from = this.nodeAt(i) + nodeHeadBytes;
    if (this.#flags(i) !== 0 || this.dataBytes(i) < rowHeadBytes + length) return false;
    if (this.#u16(from + length + 4) !== length) return false;
    return compareAt(this.#view, from, this.#view, from + length + rowHeadBytes, length) === 0;
  }

  /** Whether the keys from position `first` on ascend in byte order. */
  ascendsFrom(first: number): boolean {
    const view = this.#view;
    for (let i = first + 1; i < this.count; i++) {
      const before = this.keyBytes(i - 1);
      const length = this.keyBytes(i);
      const a = this.nodeAt(i - 1) + nodeHeadBytes;
      const b = this.nodeAt(i) + nodeHeadBytes;
      const order = compareAt(view, a, view, b, Math.min(before, length)) || before - length;
      if (order >= 0) return false;
    }
    return true;
  }

  nodes(): readonly Node[] {
    return Array.from({ length: this.count }, (_, i) => {
      const { from, to } = this.key(i);
      const key = this.bytes.subarray(from, to);
      return { flags: this.#flags(i), key, dataOffset: to, dataBytes: this.dataBytes(i) };
    });
  }

  #flags(i: number): number {
    return this.#u16(this.nodeAt(i) + 4);
  }

  #u16(at: number): number {
    return this.#view.getUint16(at, true);
  }
}

/** Compares in byte order: negative, 0 or positive. */
export function compareKeys(a: NodeKey, b: NodeKey): number {
  const aBytes = a.to - a.from;
  const bBytes = b.to - b.from;
  return compareAt(a.view, a.from, b.view, b.from, Math.min(aBytes, bBytes)) || aBytes - bBytes;
}

function compareAt(a: DataView, aFrom: number, b: DataView, bFrom: number, length: number): number {
  let i = 0;
  for (; i + 4 <= length; i += 4) {
    const left = a.getUint32(aFrom + i);
    const right = b.getUint32(bFrom + i);
    if (left !== right) return left < right ? -1 : 1;
  }

  for (; i < length; i++) {
    const difference = a.getUint8(aFrom + i) - b.getUint8(bFrom + i);
    if (difference !== 0) return difference;
  }
  return 0;
}
