// Deliberate defects of the client that only a busy program shows.
import type { Mutant } from "../../../simulator/mutants/mutant.ts";
import { queueMutants } from "./queueMutants.ts";
import { semaphoreMutants } from "./semaphoreMutants.ts";

const concurrency = "src/client/concurrency";
const connection = "src/client/connection";
const trap = "own";

export const busyMutants: readonly Mutant[] = [
  {
    name: "busy: each grant restarts the timer of the leases",
    trap,
    file: `${concurrency}/leaseKeeper.ts`,
    find: "this.#hold.set(true);",
    replace: "this.#hold.set(true); this.#nextCheckMs = Infinity; this.#scheduleCheck();",
  },
  {
    name: "busy: the loss of a lease is reported after its deadline",
    trap,
    file: `${concurrency}/leaseKeeper.ts`,
    find: "if (lease.deadlineMs <= nowMs) {",
    replace: "if (lease.deadlineMs + 500 <= nowMs) {",
  },
  {
    name: "busy: a loop over the backlog of a watch never pauses",
    trap,
    file: "src/client/watch/watch.ts",
    find: `import { pauseIfDue } from "../timeSlice.ts";`,
    replace: "const pauseIfDue = () => undefined;",
  },
  {
    name: "busy: a loop over a scan never pauses",
    trap,
    file: "src/client/kv/scan.ts",
    find: `import { pauseIfDue } from "../timeSlice.ts";`,
    replace: "const pauseIfDue = () => undefined;",
  },
  {
    name: "busy: a view decodes all its keys in one turn",
    trap,
    file: "src/client/helpers/viewContents.ts",
    find: `import { pauseIfDue } from "../timeSlice.ts";`,
    replace: "const pauseIfDue = () => undefined;",
  },
  {
    name: "busy: renewals wait behind the program's traffic",
    trap,
    file: `${concurrency}/renewalBypass.ts`,
    find: "this.#usual.openBypass?.()",
    replace: "undefined",
  },
  {
    name: "busy: the watch of a held lock waits behind the program's traffic",
    trap,
    file: "src/client/client.ts",
    find: "holderWatches.moveTo(route)",
    replace: "{}",
  },
  {
    name: "busy: after a compaction, the read of a held lock waits behind the program's traffic",
    trap,
    file: `${concurrency}/ownership.ts`,
    find: "this.#client.getHeldKey(",
    replace: "this.#client.get(",
  },
  {
    name: "busy: a browser does not notice that responses fill its link",
    trap,
    file: `${connection}/liveness.ts`,
    find: "this.#receivedBatchBytes += bytes;",
    replace: "",
  },
  {
    name: "busy: the second connection logs in on the first",
    trap,
    file: `${connection}/authChannel.ts`,
    find: "bypass.#isLoggedIn = this.#isLoggedIn;",
    replace:
      "bypass.#isLoggedIn = this.#isLoggedIn; const own = bypass.logIn.bind(bypass); bypass.logIn = () => this.#authenticate().then(own);",
  },
  {
    name: "busy: the second connection may lead to another cluster",
    trap,
    file: `${connection}/socketChannel.ts`,
    find: "this.#bypassOf?.own.compareWithOwn(connection)",
    replace: "undefined",
  },
  {
    name: "busy: the watch of a held lock moves to a second connection that has not responded",
    trap,
    file: `${concurrency}/renewalBypass.ts`,
    find: "this.#delayMs = delayMs;",
    replace: "this.#delayMs = delayMs; if (this.#channel) this.#setReliedOn(true);",
  },
  {
    name: "busy: renewals are repeated only on a second connection that has not responded",
    trap,
    file: `${concurrency}/renewalBypass.ts`,
    find: "this.#isReliedOn && this.#responseMs >= delayMs",
    replace: "this.#channel !== undefined",
  },
  {
    name: "busy: the client relies on a second connection that has stalled",
    trap,
    file: `${concurrency}/renewalBypass.ts`,
    find: ">= this.#stallMs) this.#setReliedOn(false);",
    replace: ">= this.#stallMs) return;",
  },
  {
    name: "busy: the second connection is never closed",
    trap,
    file: `${concurrency}/renewalBypass.ts`,
    find: "    channel.close();",
    replace: "",
  },
  {
    name: "busy: calls of withLock with one lease do not take turns",
    trap,
    file: `${concurrency}/lock.ts`,
    find: "turn: turn?.started",
    replace: "turn: undefined",
  },
  {
    name: "busy: an expired token moves the running watches to a new stream",
    trap,
    file: "src/client/watch/watchStream.ts",
    find: "if (hasRunningWatch)",
    replace: "if (false)",
  },
  {
    name: "busy: a tryLock that fails writes a key",
    trap,
    file: `${concurrency}/lock.ts`,
    find: "if (entry === undefined) throw busy;",
    replace: `if (entry === undefined) { await new QueueKey(client, key.name, key).enter("", wait.signal); throw busy; }`,
  },
  {
    name: "busy: watch.ready returns a revision after the first event",
    trap,
    file: "src/client/watch/watch.ts",
    find: "return this.#startRevision;",
    replace: "return (this.#receivedRevision ?? 0) + 1;",
  },
  {
    name: "busy: observe reads the next leader at the current revision",
    trap,
    file: `${concurrency}/election.ts`,
    find: `if (kind === "delete") return pair.modRevision;`,
    replace: `if (kind === "delete") return 0;`,
  },
  {
    name: "busy: the leader of a nested election counts as the leader",
    trap,
    file: `${concurrency}/election.ts`,
    find: "return isQueueKey(toBytes(this.#name), key);",
    replace: "return true;",
  },
  {
    name: "busy: register overwrites a key without a lease",
    trap,
    file: "src/client/helpers/registration.ts",
    find: "options.overwrite ?? false",
    replace: "true",
  },
  {
    name: "busy: an empty prefix deletes all keys",
    trap,
    file: "src/client/kv/requests.ts",
    find: `rejectEmptyStart("prefix", range.prefix);`,
    replace: "{}",
  },
  ...queueMutants,
  ...semaphoreMutants,
];
