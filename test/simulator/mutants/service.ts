// Defects that stop work, or waste it, only while a fault or a disturbing client continues.
import type { Focus } from "../../../src/simulator/focus.ts";
import { onlyScenario } from "./failover.ts";
import type { Mutant } from "./mutant.ts";

const trap = "own";

const largeExpiry: Focus = {
  ...onlyScenario("followerDiskFull"),
  longDeleteKeysMin: 2,
  features: { memoryBytes: 256 << 10, largeDeletion: 2, watchRows: 3 },
};

export const serviceMutants: readonly Mutant[] = [
  {
    name: "a watcher is cancelled when the events of a revision do not fit in memory",
    trap,
    file: "src/state/watch/hub.ts",
    find: `    const cost = this.#deliveries.begin(this.#store, watcher, message);`,
    replace: `    if (message.parts === undefined) watcher.stream.sink.onDenied(watcher.id, errTooManyWatchers);
    const cost = this.#deliveries.begin(this.#store, watcher, message);`,
    focus: largeExpiry,
  },
  {
    name: "a watcher is interrupted at a large revision each time it resumes",
    trap,
    file: "src/state/watch/longDeliveries.ts",
    find: "if (hasLengthChanged)",
    replace: "if (laterBytes > 4_096)",
    focus: largeExpiry,
  },
  {
    name: "a waiter misses the deletion of the holder's key among many others",
    trap,
    file: "src/state/watch/hub.ts",
    find: "{ live } of spans) {\n      for (const watcher of [...live]) this.#defer(",
    replace: `{ live, interval } of spans) {
      if (interval.from.startsWith("q/")) continue;
      for (const watcher of [...live]) this.#defer(`,
    focus: largeExpiry,
  },
  {
    name: "a client that stops reading a long message blocks compaction",
    trap,
    file: "src/state/watch/longDeliveries.ts",
    find: `return delivery.isWaiting;`,
    replace: `return false;`,
    focus: { ...largeExpiry, features: { ...largeExpiry.features, stalledClients: 1 } },
  },
  {
    name: "a follower with a full disk is sent its entries without a pause",
    trap,
    file: "src/raft/backoff.ts",
    find: `return this.#heartbeatsLeft > 0;`,
    replace: `return false;`,
    focus: { ...onlyScenario("followerDiskFull"), features: { flood: 1 } },
  },
  {
    name: "a member that is elected with a full disk stays the leader",
    trap,
    file: "src/member/ticks.ts",
    find: `if (this.#fullLeaderTicks > 0 && isDue)`,
    replace: `if (this.#fullLeaderTicks > 0 && hasFilled)`,
    focus: onlyScenario("electedWithFullDisk"),
  },
  {
    name: "one client's watchers exclude those of the others",
    trap,
    file: "src/state/watch/capacity.ts",
    find: "this.#getOrAddHolder(stream).account.reclaimFromOthers(weightOf(interval))",
    replace: `false`,
    focus: { ...onlyScenario("followerDiskFull"), features: { memoryBytes: 256 << 10, flood: 1 } },
  },
  {
    name: "leases expire only while every follower keeps up",
    trap,
    file: "src/member/leases/leases.ts",
    find: `leadership?.tick();`,
    replace: `const { raft } = this.#context;
    if (raft.peers().every(({ match }) => match >= raft.status().commit)) leadership?.tick();`,
    focus: onlyScenario("followerDiskFull"),
  },
  {
    name: "a stalled watcher delays a compaction for 30 seconds",
    trap,
    file: "src/state/watch/deferrals.ts",
    find: `if (isBlocking) deferral.stalledTicks++;`,
    replace: ``,
    focus: {
      ...onlyScenario("followerDiskFull"),
      features: { stalledClients: 1, largeDeletion: 1, watchRows: 3, watchBytes: 1 },
    },
  },
  {
    name: "followers ignore the backlog of a leader with a slow store",
    trap,
    file: "src/member/turn/backlogSpace.ts",
    find: `if (raft.peerCount === 0) return;`,
    replace: `if (raft.peerCount >= 0) return;`,
    focus: { ...onlyScenario("leaderStoreSlow"), features: { flood: 1, memoryBytes: 256 << 10 } },
  },
  {
    name: "a put with ignore_value stores an empty value",
    trap,
    file: "src/state/apply/writes.ts",
    find: `if (ignoreValue && version !== undefined) store`,
    replace: `if (false) store`,
  },
];
