// All members report the same member list. After the added members are removed, it equals the
// initial list. A removed member never reappears, even after a crash.
import { check } from "../../../../src/simulator/checkers/violation.ts";

const name = "members";

/** Ids as one member lists them, in any order. */
export type MemberIds = readonly string[];

export class Members {
  #first: string | undefined;

  /** While some have joined. @throws {Violation} */
  agree(lists: readonly MemberIds[]): void {
    const received = lists.map((ids) => [...ids].sort().join(" "));
    check(new Set(received).size <= 1, name, () => `members differ: ${received.join(" | ")}`);
  }

  /** When all that joined are removed. @throws {Violation} */
  settled(lists: readonly MemberIds[]): void {
    this.agree(lists);
    const [ids = []] = lists;
    const received = [...ids].sort().join(" ");
    this.#first ??= received;
    check(received === this.#first, name, () => `${received} where ${this.#first} should be`);
  }
}
