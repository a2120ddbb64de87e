// Linearizability without revisions: each key is a register, and its operations must have an order
// that explains all responses (Wing and Gong, 1993; with the memo of Lowe, 2017). This checker uses
// neither revisions nor member state, so it also finds errors on which all members agree.
import { describeOperation, type Operation } from "../clients/operation.ts";
import { Violation } from "./violation.ts";

const name = "registers";
/** The limit of the search for one key. Beyond it the result is undecided, which is a failure. */
const searchStepsMax = 1_000_000;

/** What an operation reads from a register and writes to it; undefined means no key. */
export interface RegisterCall {
  readonly op: Operation;
  readonly callUs: number;
  /** This is infinite without a response: the call then took effect at any later time, or never. */
  readonly returnUs: number;
  /** The value that it must have found. Without this field, any value fits. */
  readonly found?: { readonly value: string | undefined };
  readonly wrote?: { readonly value: string | undefined };
}

/** The beginning of an order: the calls that have been placed, and the value after them. */
interface Prefix {
  /** All completed calls before this position have been placed. */
  readonly low: number;
  /** The positions of the later completed calls that have been placed, in ascending order. */
  readonly ahead: readonly number[];
  /** One bit for each indeterminate call that has been placed. */
  readonly indeterminate: bigint;
  readonly value: string | undefined;
}

/**
 * @throws {Violation} when there is no order for the calls of this key, or none was found in time.
 */
export function checkRegister(key: string, calls: readonly RegisterCall[]): void {
  const search = new Search(calls);
  const stuck = search.run();
  if (stuck === undefined) return;

  const reason =
    stuck === "undecided" ? "undecided" : `no order explains ${describeOperation(stuck.op)}`;
  throw new Violation(name, `${key}: ${reason} among ${calls.length} operations`);
}

class Search {
  /** The calls that received a response, ordered by their start. */
  readonly #completed: readonly RegisterCall[];
  readonly #indeterminate: readonly RegisterCall[];
  readonly #seen = new Set<string>();
  #stack: Prefix[] = [];
  /** The furthest that any order got. The error message names the call at this position. */
  #longestPrefixLength = 0;

  constructor(calls: readonly RegisterCall[]) {
    const sorted = [...calls].sort((a, b) => a.callUs - b.callUs || a.op.id - b.op.id);
    const found = new Set(calls.flatMap((call) => call.found?.value ?? []));
    this.#completed = sorted.filter(({ returnUs }) => returnUs !== Number.POSITIVE_INFINITY);
    // Values are unique: a write that was never read can always be left out.
    this.#indeterminate = sorted.filter(
      ({ returnUs, wrote }) =>
        returnUs === Number.POSITIVE_INFINITY &&
        wrote !== undefined &&
        (wrote.value === undefined || found.has(wrote.value)),
    );
  }

  /** @returns the call that no order could place, or undefined if a valid order exists. */
  run(): RegisterCall | "undecided" | undefined {
    this.#push({ low: 0, ahead: [], indeterminate: 0n, value: undefined });
    for (let steps = 0; ; steps++) {
      const prefix = this.#stack.pop();
      if (prefix === undefined) return this.#completed[this.#longestPrefixLength];
      if (prefix.low === this.#completed.length) return undefined;
      if (steps > searchStepsMax) return "undecided";

      this.#longestPrefixLength = Math.max(this.#longestPrefixLength, prefix.low);
      this.#extend(prefix);
    }
  }

  /** A call can be next if it started before any of the unplaced calls returned. */
  #extend(prefix: Prefix): void {
    const next: number[] = [];
    let returnUsMin = Number.POSITIVE_INFINITY;
    for (let i = prefix.low; i < this.#completed.length; i++) {
      const call = this.#completed[i];
      if (call === undefined || call.callUs > returnUsMin) break;
      if (prefix.ahead.includes(i)) continue;
      returnUsMin = Math.min(returnUsMin, call.returnUs);
      next.push(i);
    }

    // A read changes nothing, so if one fits now, no alternative needs to be tried.
    const read = next.find((i) => this.#isReadThatFits(i, prefix.value));
    if (read !== undefined) {
      this.#takeCompleted(prefix, read);
      return;
    }

    // The stack reverses this order: completed calls are tried first, beginning with the earliest.
    for (const [bit, call] of this.#indeterminate.entries()) {
      if (call.callUs <= returnUsMin) this.#takeIndeterminate(prefix, bit, call);
    }
    for (const i of next.reverse()) this.#takeCompleted(prefix, i);
  }

  #isReadThatFits(i: number, value: string | undefined): boolean {
    const call = this.#completed[i];
    return call !== undefined && call.wrote === undefined && fits(call, value);
  }

  #takeCompleted(prefix: Prefix, i: number): void {
    const call = this.#completed[i];
    if (call === undefined || !fits(call, prefix.value)) return;

    const ahead = [...prefix.ahead, i].sort((a, b) => a - b);
    let { low } = prefix;
    while (ahead[0] === low) {
      ahead.shift();
      low++;
    }
    this.#push({ ...prefix, low, ahead, value: call.wrote ? call.wrote.value : prefix.value });
  }

  #takeIndeterminate(prefix: Prefix, bit: number, call: RegisterCall): void {
    const mask = 1n << BigInt(bit);
    const isPlaced = (prefix.indeterminate & mask) !== 0n;
    if (isPlaced || call.wrote?.value === prefix.value || !fits(call, prefix.value)) return;
    this.#push({ ...prefix, indeterminate: prefix.indeterminate | mask, value: call.wrote?.value });
  }

  #push(prefix: Prefix): void {
    const { low, ahead, indeterminate, value } = prefix;
    const name = `${low};${ahead.join()};${indeterminate};${value ?? ""}`;
    if (this.#seen.has(name)) return;
    this.#seen.add(name);
    this.#stack.push(prefix);
  }
}

const fits = ({ found }: RegisterCall, value: string | undefined): boolean =>
  found === undefined || found.value === value;
