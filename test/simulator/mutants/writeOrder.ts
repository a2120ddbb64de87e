// Defects that let a write take effect after its client has given it up, or void a working member.
import type { Focus } from "../../../src/simulator/focus.ts";
import { only } from "./focuses.ts";
import type { Mutant } from "./mutant.ts";

const trap = "a write that was given up undoes a later one";

/** Only clients that fence, in a cluster whose frames between members are often delayed. */
const lateFrames: Focus = {
  members: 3,
  faultsUs: 25_000_000,
  operator: { gapUs: 0 },
  compactEntries: 0,
  network: { delayUsMax: 20_000, loss: 10, reorder: 5 },
  disk: { log: "memory", syncUsMax: 1_000, storeUsMax: 500, stall: 0, fail: 0, damage: 0 },
  load: { clients: 1, leaseClients: 0, lockClients: 0, watchClients: 0 },
  features: { orderedClients: 3 },
  faults: {
    gapUs: 700_000,
    downUsMax: 300_000,
    partitionUsMax: 3_000_000,
    weights: only({ slowLink: 4, cutOneWay: 2, isolate: 2, reconnect: 1, heal: 2 }),
  },
};

const restarts: Focus = {
  ...lateFrames,
  faults: { ...lateFrames.faults, weights: only({ slowLink: 4, crash: 4, heal: 1 }) },
};

const snapshots: Focus = { ...lateFrames, compactEntries: 10 };

export const writeOrderMutants: readonly Mutant[] = [
  {
    name: "a client does not fence the session that it leaves",
    trap,
    file: "src/protocol/ordering/givenUpWrites.ts",
    find: "fence.session !== session",
    replace: "fence.session === undefined",
    focus: lateFrames,
  },
  {
    name: "a fence also counts for a write that was given up while it was in progress",
    trap,
    file: "src/protocol/ordering/givenUpWrites.ts",
    find: "session?.fence === fence",
    replace: "true",
    focus: lateFrames,
  },
  {
    name: "a batch is proposed again with its cancelled commands",
    trap,
    file: "src/member/turn/pending.ts",
    find: "if (unwanted.length === 0) return data;",
    replace: "if (unwanted.length >= 0) return data;",
    focus: lateFrames,
  },
  {
    name: "the outcomes of a trimmed copy go to the callers of the whole batch",
    trap: "own",
    file: "src/member/turn/pending.ts",
    find: "if (dropped === undefined) return batch.completions;",
    replace: "if (dropped !== null) return batch.completions;",
    focus: { ...lateFrames, load: { ...lateFrames.load, clients: 16, thinkUsMax: 20_000 } },
  },
  {
    name: "a restarted member sends the commands of clients before the log shows its start",
    trap,
    file: "src/member/components.ts",
    find: "isStartLogged: false",
    replace: "isStartLogged: true",
    focus: restarts,
  },
  {
    name: "a void skips too few sequence numbers",
    trap,
    file: "src/member/ordering/stamps.ts",
    find: "const voidedBatchCount = 2 ** 28;",
    replace: "const voidedBatchCount = 1;",
    focus: lateFrames,
  },
  {
    name: "a leader does not void a silent member",
    trap,
    file: "src/member/ticks.ts",
    find: "    voids.tick();\n",
    replace: "",
    focus: lateFrames,
  },
  {
    name: "a member counts as silent while its long frame is arriving",
    trap: "own",
    file: "src/member/ordering/voids.ts",
    find: "const hasProgress = longBytes - peer.longBytes >= progressBytesMin;",
    replace: "const hasProgress = false;",
    focus: lateFrames,
  },
  {
    name: "a fence voids a member while its long frame is arriving",
    trap: "own",
    file: "src/member/ordering/voids.ts",
    find: "return member === from || !this.#isUploading(member);",
    replace: "return true;",
    focus: lateFrames,
  },
  {
    name: "a responsive member does not acknowledge a fence",
    trap: "own",
    file: "src/member/ordering/fences.ts",
    find: "needsAcknowledgement = true;",
    replace: "",
    focus: lateFrames,
  },
  {
    name: "a fence is complete without an acknowledgement or a void",
    trap,
    file: "src/member/ordering/fences.ts",
    find: "if (isVoidable(last)) members.set(id, voidAfter(last));",
    replace: "",
    focus: lateFrames,
  },
  {
    name: "a fence does not suspend a session with unread cancellations",
    trap,
    file: "src/member/ordering/namedSessions.ts",
    find: "session.cancelCount < cancelCount",
    replace: "cancelCount < 0",
    focus: lateFrames,
  },
  {
    name: "a fence that precedes the name of its session is forgotten",
    trap,
    file: "src/member/ordering/namedSessions.ts",
    find: "if (this.eventCount > eventCountAtOpen) session.suspend();",
    replace: "",
    focus: lateFrames,
  },
  {
    name: "a snapshot hides a fence",
    trap,
    file: "src/member/ordering/fences.ts",
    find: "context.ports.sessions?.onSnapshot()",
    replace: "undefined",
    focus: snapshots,
  },
  {
    name: "a write that a fence cancels after it was sent promises no effect",
    trap: "own",
    file: "src/api/sessionWrites.ts",
    find: "this.fail(errTimeoutLeaderFail);",
    replace: 'this.fail({ ...errTimeoutLeaderFail, message: "etcdserver: no leader" });',
    focus: lateFrames,
  },
];
