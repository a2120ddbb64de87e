// Defects between consensus and callers: retries, responses, and the order of writes and replies.
import { quickRestarts } from "./focuses.ts";
import { lateExpiries } from "./lockFocuses.ts";
import type { Mutant } from "./mutant.ts";

export const memberMutants: readonly Mutant[] = [
  {
    name: "acknowledgements are sent before the write is durable",
    trap: "own",
    file: "src/member/turn/pump.ts",
    find: `    this.#unsaved.push(unsaved);`,
    replace: `    this.#outbox.add(unsaved.afterPersist.splice(0));\n    this.#unsaved.push(unsaved);`,
  },
  {
    name: "an acknowledgement without a write does not wait for the previous write",
    trap: "own",
    file: "src/member/turn/pump.ts",
    find: `      if (last === undefined) this.#outbox.add`,
    replace: `      if (last !== undefined || this.#unsaved.length === 0) this.#outbox.add`,
  },
  {
    name: "a batch that is proposed twice is applied twice",
    trap: "own",
    file: "src/state/apply/origins.ts",
    find: `if (last !== undefined && !isNewer(origin, last)) return false;`,
    replace: `if (last !== undefined && isNewer(last, last)) return false;`,
  },
  {
    name: "a batch with an older sequence number is applied",
    trap: "own",
    file: "src/state/apply/origins.ts",
    find: `  return origin.sequence > last.sequence;`,
    replace: `  return origin.sequence !== last.sequence;`,
  },
  {
    name: "a batch is retried with a new sequence number",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: `  #propose(all: readonly Batch[]): void {\n`,
    replace: `  #propose(all: readonly Batch[]): void {
    for (const batch of all) {
      this.#waiting.delete(batch.sequence);
      batch.sequence = ++this.#sequence;
      batch.data = restampBatch(batch.data, { incarnation: this.#incarnation, sequence: batch.sequence });
      this.#waiting.set(batch.sequence, batch);
    }\n`,
  },
  {
    name: "all incarnations of a member use the same batch IDs",
    trap: "own",
    file: "src/member/components.ts",
    find: `    incarnation: identity.incarnation,\n    isStartLogged`,
    replace: `    incarnation: 1,\n    isStartLogged`,
    // A member also recognizes its batches by their bytes, which would mask the defect.
    also: {
      file: "src/member/turn/pending.ts",
      find: "batch.data === data || equalBytes(batch.data, data)",
      replace: "origin.incarnation === this.#incarnation",
    },
    focus: quickRestarts,
  },
  {
    name: "outcomes are delivered to callers in reverse order",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: `    const outcome = outcomes[i];`,
    replace: `    const outcome = outcomes[outcomes.length - 1 - i];`,
  },
  {
    name: "a batch of an earlier incarnation completes current requests",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: `equalBytes(batch.data, data)`,
    replace: `true`,
    focus: quickRestarts,
  },
  {
    name: "a batch of another member completes local requests",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: `if (origin.member !== this.#options.self) return undefined;`,
    replace: `if (origin.incarnation === this.#incarnation) return this.#waiting.get(origin.sequence);`,
  },
  {
    name: "a lease grant does not make the next tick visit the leases",
    trap: "own",
    file: "src/member/member.ts",
    find: `      turns.isFullTickDue = true;\n`,
    replace: ``,
    focus: { checksSkippedTicks: 1, load: { clients: 1, leaseClients: 1, watchClients: 0 } },
  },
  {
    name: "a request for a turn does not make the next tick visit the components",
    trap: "own",
    file: "src/member/turn/turnRequests.ts",
    find: "this.isFullTurnDue = true;\n        this.isFullTickDue = true;",
    replace: "this.isFullTurnDue = true;",
  },
  {
    name: "late batches are never rejected",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: "waitedTicks < this.#options.waitTicksMax",
    replace: "waitedTicks < 100 * this.#options.waitTicksMax",
  },
  {
    name: "a lock is granted without checking that its lease is alive",
    trap: "lock handed out although its lease had expired",
    file: "src/api/locks/waiter.ts",
    find: `    else if (this.#hasWaited) this.#confirm(claim, place);\n`,
    replace: ``,
    focus: lateExpiries,
  },
];
