// Defects in the delivery of watch events.
import type { Mutant } from "./mutant.ts";
import { growingBacklogs } from "./singleMemberFocuses.ts";

const compaction = "compaction racing with watch, tombstones, hash";
/** Many watchers, and slow readers: history is read all the time. */
const busy = { load: { watchClients: 3, readUsMax: 50_000, thinkUsMax: 50_000 } } as const;
const slow = { load: { watchClients: 3, readUsMax: 700_000, thinkUsMax: 50_000 } } as const;
const compacted = { load: { ...slow.load, compact: 10 } } as const;

export const watchMutants: readonly Mutant[] = [
  {
    name: "a watcher that falls behind skips a revision",
    trap: "own",
    file: "src/state/watch/hub.ts",
    find: `        this.#fallBehind(watcher, message.first);`,
    replace: `        this.#fallBehind(watcher, message.first + 1);`,
    focus: slow,
  },
  {
    name: "a watcher that falls behind receives the last revision twice",
    trap: "own",
    file: "src/state/watch/hub.ts",
    find: `        this.#fallBehind(watcher, message.first);`,
    replace: `        this.#fallBehind(watcher, message.first - 1);`,
    focus: slow,
  },
  {
    name: "a watcher with a past start revision starts at the current one",
    trap: "own",
    file: "src/state/watch/hub.ts",
    find: `    const next = startsNow ? Math.max(start, revision + 1) : start;`,
    replace: `    const next = Math.max(start, revision + 1);`,
    focus: busy,
  },
  {
    name: "a watcher with a future start revision receives earlier events",
    trap: "watch starts at a future revision and gets old events",
    file: "src/state/watch/message.ts",
    find: `revision >= next && wantsKind`,
    replace: `revision > 0 * next && wantsKind`,
    focus: busy,
  },
  {
    name: "an event's prevKv is the new key-value",
    trap: "own",
    file: "src/state/watch/event.ts",
    find: `coding.readRow(this.key, this.revision - 1)`,
    replace: `coding.readRow(this.key, this.revision)`,
    focus: busy,
  },
  {
    name: "a watcher below the compacted revision is not cancelled",
    trap: compaction,
    file: "src/state/watch/catchUp.ts",
    find: `    if (watcher.next < floor) return this.#host.onCompacted(watcher, floor);`,
    replace: `    if (watcher.next < floor - 5) return this.#host.onCompacted(watcher, floor);`,
    focus: compacted,
  },
  {
    name: "progress is reported although watchers are behind",
    trap: "own",
    file: "src/state/watch/hub.ts",
    find: `    if (stream.lagging.size > 0 || stream.watchers.size === 0) return;`,
    replace: `    if (stream.watchers.size === 0) return;`,
    focus: slow,
  },
  {
    name: "a stalled watch stream does not resume after it drains",
    trap: "own",
    file: "src/state/watch/hub.ts",
    find: `      this.#catchUp.schedule(stream);\n`,
    replace: ``,
    focus: slow,
  },
  {
    name: "a watcher keeps its turn until it has caught up",
    trap: "own",
    file: "src/state/watch/catchUp.ts",
    find: `    else watcher.stream.lagging.moveToEnd(watcher);\n`,
    replace: ``,
    focus: growingBacklogs,
  },
  {
    name: "a kept list of changes is used for a watcher that needs earlier ones",
    trap: "own",
    file: "src/state/watch/indexedCatchUp.ts",
    find: `kept.from <= from && `,
    replace: ``,
    focus: { ...slow, features: { watchRows: 3 } },
  },
  {
    name: "a watcher receives a chunk that begins after its next revision",
    trap: "own",
    file: "src/state/watch/catchUp.ts",
    find: `watcher.next >= chunk.from && `,
    replace: ``,
    focus: { ...slow, features: { watchRows: 3 } },
  },
  {
    name: "a proxy receives the current revision before its events",
    trap: "own",
    file: "src/state/watch/catchUp.ts",
    find: `mayBeProxy(watcher.wants) ? last : revision`,
    replace: `revision`,
    focus: { ...slow, features: { watchRows: 3 } },
  },
  {
    name: "a revision is split across responses",
    trap: "own",
    file: "src/state/watch/message.ts",
    find: `      if (event.revision !== last) {`,
    replace: `      if (bytes > 0) break;
      if (event.revision !== last) {`,
    focus: busy,
  },
];
