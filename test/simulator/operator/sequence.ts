// A seeded sequence of an operator's actions and mistakes. After it, all hosts are started, the
// rules of src/docs/internals/consensus.md are checked, and the printed advice must lead to a
// healthy cluster.
//
// `#perform` defines the actions. These are the ones whose names are not commands:
//
//   wipe            replaces a host's disk with an empty one
//   import          wipes a host, and starts it with the flags of the cluster's first start
//   rollBackDisk    returns a host to the disk that was last wiped or copied
//   force           starts a host with --force-new-cluster
//   clone           forces a copy of a host's disk at another address
//   convert         replaces etcd by Quorlet on a host
//   correctRestore  restores the latest snapshot on each host whose disk has another origin
//   repeat          performs the previous action again
//
// A name with "Unused" is a variant in which the cluster or the restored host has no new writes.

import type { Prng } from "../../../src/base/prng.ts";
import { followAdvice } from "./advice.ts";
import type { Hosts } from "./hosts.ts";
import {
  checkConflictsAreReported,
  checkFormerMembersStayDown,
  checkKeepServing,
} from "./invariants.ts";
import { allHosts, awaitResult, type Disk, isServing, Operator, type Steps } from "./operator.ts";

export interface SequenceOptions {
  readonly hosts: Hosts;
  readonly random: Prng;
  readonly trace: (line: string) => void;
  /** Receives the name of each rule that applied to the sequence. */
  readonly onChecked: (rule: string) => void;
}

const actionsMax = 8;
/**
 * A sequence begins with the first action of one list, and draws its other mistakes from the rest
 * of that list. Most rules do not apply after too many kinds of action.
 */
const themes = [
  ["importTwo", "import", "wipe", "rollBackDisk"],
  ["import", "import", "wipe", "rollBackDisk"],
  ["force", "force", "clone"],
  ["forceSurvivor", "force"],
  ["clone", "clone", "force"],
  ["importUnused", "rollBackDisk"],
  ["restoreAndForce", "force", "correctRestore"],
  ["rollBackMembers", "rollBackDisk"],
  ["restoreBesideFrozen", "correctRestore"],
  ["restoreAll", "correctRestore"],
  ["restoreAll", "restore", "correctRestore", "correctRestore"],
  [
    "join",
    "join",
    "remove",
    "wipe",
    "import",
    "rollBackDisk",
    "force",
    "clone",
    "restoreAll",
    "restore",
  ],
] as const;
/** These take the place of `themes` for a cluster that etcd has created. */
const conversionThemes = [
  ["convertAndLoseDisk", "convert", "rollBackDisk"],
  ["convert", "convert", "import", "restore", "rollBackDisk"],
  ["convertAndForce", "convert", "force"],
] as const;
/** These take the place of `themes` for a cluster that began with one member. */
const grownThemes = [
  ["restoreFirst", "put"],
  ["restoreUnused", "put"],
  ["restoreFirst", "force", "rollBackDisk"],
  ["rollBackMembers", "rollBackDisk"],
] as const;
type Theme = (typeof themes | typeof conversionThemes | typeof grownThemes)[number];
const ordinaryActions = ["stop", "start", "restart", "put", "repeat"] as const;
type Action = Theme[number] | (typeof ordinaryActions)[number];

export function* runSequence(options: SequenceOptions): Steps {
  const sequence = new Sequence(options);
  yield* sequence.create();
  yield* sequence.makeMistakes();
  yield* sequence.checkRules();
  if (yield* checkFormerMembersStayDown(sequence.operator)) options.onChecked("formerMembers");
  yield* checkConflictsAreReported(sequence.operator);
  yield* followAdvice(sequence.operator, options.random);
}

class Sequence {
  readonly operator: Operator;
  readonly #hosts: Hosts;
  readonly #random: Prng;
  readonly #onChecked: SequenceOptions["onChecked"];
  readonly #theme: Theme;
  /** Only the first action begins with a healthy cluster, so that its outcome is known. */
  #isFirstAction = true;
  #last: readonly [Action, host: number] = ["put", 0];

  constructor({ hosts, random, trace, onChecked }: SequenceOptions) {
    this.operator = new Operator(hosts, trace);
    this.#hosts = hosts;
    this.#random = random;
    this.#onChecked = onChecked;
    if (hosts.isGrown) this.#theme = this.#pick<Theme>(grownThemes);
    else this.#theme = this.#pick<Theme>(hosts.kind === "conversion" ? conversionThemes : themes);
  }

  *create(): Steps {
    const { operator } = this;
    yield* awaitResult(this.#hosts.create());
    if (this.#hosts.isGrown) yield* this.#grow();
    yield* operator.expectSoon(allHosts, "the cluster forms", (all) => all.every(isServing));
    for (const host of allHosts) operator.startedDisks[host]?.add(operator.diskOf(host));

    for (const file of ["outdated", "latest", undefined] as const) {
      if (!this.#beginsUnused) yield* operator.retry("a put", () => operator.put(0));
      if (file !== undefined) yield* awaitResult(this.#hosts.save(0, file));
    }

    // A member stores its commit index with a delay.
    yield* awaitResult(this.#hosts.pause(1));
  }

  *#grow(): Steps {
    const { operator } = this;
    for (const host of [1, 2]) {
      yield* operator.expectSoon([host - 1], "the cluster grows", (all) => all.every(isServing));
      yield* operator.retry("a join", () => awaitResult(this.#hosts.join(host, 0)));
      yield* operator.start(host);
    }
  }

  *makeMistakes(): Steps {
    const [first, ...mistakes] = this.#theme;
    const count = 1 + this.#random.integer(actionsMax);
    for (let i = 0; i < count; i++) {
      const choices = this.#random.oneIn(2) ? mistakes : ordinaryActions;
      const action = i === 0 ? first : this.#pick<Action>(choices);
      yield* this.#perform(action, this.#pick(allHosts));
      this.#isFirstAction = false;
      if (!this.#random.oneIn(3)) yield* awaitResult(this.#hosts.pause(this.#random.integer(5)));
    }
  }

  *checkRules(): Steps {
    const { operator } = this;
    const first = this.#pick(allHosts);
    for (const offset of allHosts) {
      const host = (first + offset) % allHosts.length;
      yield* operator.convert(host);
      yield* operator.start(host);
      yield* awaitResult(this.#hosts.pause(this.#random.integer(4)));
    }

    if (operator.removedHosts.size > 0) return;
    if (this.#hosts.kind === "conversion") return yield* this.#checkConvertedCluster();
    yield* this.#checkFlagsReplaceNothing();
    yield* this.#checkForceLeavesOneCluster();
    yield* this.#checkRestoredCluster();
  }

  *#perform(action: Action, host: number): Steps {
    const { operator } = this;
    const other = (host + 1 + this.#random.integer(2)) % allHosts.length;
    const others = allHosts.filter((one) => one !== host);
    if (action === "repeat") return yield* this.#perform(...this.#last);

    this.#last = [action, host];
    switch (action) {
      case "stop":
      case "start":
      case "wipe":
      case "rollBackDisk":
      case "put":
        yield* operator[action](host);
        return;
      case "restart":
        yield* operator.stop(host);
        return yield* operator.start(host);
      case "import":
        // The flags of the first start have stayed in the configuration.
        yield* operator.wipe(host);
        return yield* operator.start(host);
      case "importTwo":
        if (this.#random.oneIn(2)) yield* operator.stop(host);
        for (const one of allHosts) {
          if (one !== host) yield* this.#perform("import", one);
        }
        return;
      case "importUnused":
        for (const one of allHosts) yield* operator.stop(one);
        for (const one of others) yield* this.#perform("import", one);
        yield* operator.until(others, (all) => all.every(isServing));
        if (this.#random.oneIn(2)) yield* operator.put(other);
        return yield* operator.start(host);
      case "convert":
        yield* operator.convert(host);
        return yield* operator.start(host);
      case "convertAndLoseDisk":
        yield* this.#perform("convert", host);
        yield* operator.put(other);
        yield* this.#perform(this.#pick(["import", "import", "restore"]), other);
        yield* operator.until([host], ([one]) => isServing(one), 5);
        return;
      case "restoreAndForce":
      case "convertAndForce":
        for (const one of allHosts) {
          if (action === "convertAndForce") yield* operator.convert(one);
          else yield* operator.restore(one, "latest");
        }
        yield* operator.force(host);
        yield* operator.put(host);
        if (this.#random.oneIn(3)) yield* operator.stop(host);
        for (const one of others) yield* operator.start(one);
        return;
      case "restoreBesideFrozen":
        yield* operator.freeze(host);
        return yield* this.#restoreWithout([host], "frozenHost");
      case "restoreUnused":
        yield* operator.restore(0, "latest");
        return yield* this.#startUnused(0, "unusedRestore");
      case "restoreFirst":
        for (const one of [1, 2]) {
          if (this.#random.oneIn(3)) yield* operator.freeze(one);
          else yield* operator.stop(one);
        }
        return yield* this.#restoreWithout([1, 2], "oldMajority");
      case "rollBackMembers":
        return yield* this.#rollBackMembers(host, others);
      case "force":
        return yield* this.#force(host);
      case "forceSurvivor":
        for (const one of others) yield* operator.stop(one);
        return yield* this.#force(host);
      case "clone":
        return yield* this.#clone(host);
      case "restore":
        yield* operator.restore(host, this.#random.oneIn(2) ? "latest" : "outdated");
        return yield* operator.start(host);
      case "restoreAll":
        return yield* this.#restoreAll(this.#hosts.unreachableHost ?? host);
      case "correctRestore":
        for (const one of allHosts) {
          if (operator.diskOf(one).origin === "latest") continue;
          yield* operator.restore(one, "latest");
          yield* operator.start(one);
        }
        return;
      case "remove":
        yield* operator.remove(host, other);
        return;
      case "join":
        if (yield* operator.remove(host, other)) yield* operator.join(host, other);
    }
  }

  /** Restores the other hosts and writes to them. Then the absent hosts return. */
  *#restoreWithout(absent: readonly number[], rule: string): Steps {
    const { operator } = this;
    const present = allHosts.filter((host) => !absent.includes(host));
    const restored = this.#hosts.kind === "init" ? present.slice(0, 1) : present;

    for (const host of present) yield* operator.stop(host);
    for (const host of restored) yield* operator.restore(host, "latest");
    yield* this.#writeBeforeReturn(restored, absent, rule);
  }

  /**
   * The returning hosts must neither stop the recovered ones, nor be stopped if they have a quorum.
   */
  *#writeBeforeReturn(
    recovered: readonly number[],
    absent: readonly number[],
    rule: string,
  ): Steps {
    const { operator } = this;
    const [oldKey] = operator.puts.keys();

    for (const host of recovered) yield* operator.start(host);
    yield* operator.until(recovered, (all) => all.every(isServing));
    const key = yield* operator.put(recovered[0] ?? 0);

    for (const host of absent) yield* operator.start(host);
    if (!this.#isFirstAction || key === undefined || oldKey === undefined) return;

    yield* checkKeepServing(operator, recovered, key);
    if (absent.length > 1) yield* checkKeepServing(operator, absent, oldKey);
    this.#onChecked(rule);
  }

  /** The host returns to an image from the time when it was the only member. */
  *#rollBackMembers(host: number, others: readonly number[]): Steps {
    const { operator } = this;
    for (const one of others) {
      if (!(yield* operator.remove(one, host))) return;
    }
    yield* awaitResult(this.#hosts.pause(1));
    yield* operator.copy(host);
    yield* operator.start(host);

    for (const one of others) {
      yield* operator.until([host], ([first]) => isServing(first));
      if (!(yield* operator.join(one, host))) return;
      yield* operator.until([one], ([joined]) => isServing(joined));
    }
    yield* operator.rollBackDisk(host);

    if (this.#random.oneIn(2)) {
      for (const one of others) yield* operator.stop(one);
      return yield* this.#writeBeforeReturn([host], others, "rolledBackAndUsed");
    }

    yield* this.#startUnused(host, "rolledBack");
  }

  /** A host that has a quorum alone stands by while the other two serve. */
  *#startUnused(host: number, rule: string): Steps {
    const { operator } = this;
    yield* operator.start(host);
    if (!this.#isFirstAction || host === this.#hosts.unreachableHost) return;

    yield* operator.expectSoon([host], "a host without new writes stands by", (all) =>
      all.every(({ state }) => state === "isolated"),
    );
    this.#onChecked(rule);
  }

  /** Two hosts that kept their disks serve. `Operator.observe` checks that they lost no write. */
  *#checkConvertedCluster(): Steps {
    const { operator } = this;
    const isForced = operator.startedDisks.some((disks) => [...disks].some((one) => one.isForced));
    if (operator.wipedHosts.size > 1 || isForced) return;

    const survivors = allHosts.filter((host) => !operator.wipedHosts.has(host));
    yield* operator.expectSoon(survivors, "the converted members serve", (all) =>
      all.every(isServing),
    );
    this.#onChecked("converted");
  }

  /** All hosts get the latest file, except that one may be missed or get the outdated file. */
  *#restoreAll(exceptionHost: number): Steps {
    const { operator } = this;
    const choices = ["latest", "outdated", "outdated", "missed", "missed"] as const;
    const exceptionFile = this.#pick(choices);
    for (const host of allHosts) yield* operator.stop(host);
    for (const host of allHosts) {
      const file = host === exceptionHost ? exceptionFile : "latest";
      if (file !== "missed") yield* operator.restore(host, file);
    }
    for (const host of allHosts) yield* operator.start(host);
  }

  *#force(host: number): Steps {
    const others = allHosts.filter((one) => one !== host);
    const isRefused = this.#hosts.checksForce && (yield* this.#serveFirstCluster(others));
    const isForced = yield* this.operator.force(host);
    if (!isRefused) return;
    this.operator.expect(!isForced, `h${host} was forced beside a quorum`);
    this.#onChecked("forceRefused");
  }

  *#clone(host: number): Steps {
    const { operator } = this;
    const isHealthy = yield* this.#serveFirstCluster(allHosts);

    yield* operator.stop(host);
    operator.note(`force a clone of h${host}`);
    yield* awaitResult(this.#hosts.runClone(host));
    yield* operator.start(host);
    if (!isHealthy) return;

    yield* operator.expectSoon(allHosts, "a clone has no effect on the cluster", (all) =>
      all.every((one) => isServing(one) && !one.reportsDifference && !one.keys.includes("clone")),
    );
    this.#onChecked("clone");
  }

  /** Whether these hosts serve, and the cluster still has its first disks and members. */
  *#serveFirstCluster(hosts: readonly number[]): Steps<boolean> {
    const { disks, removedHosts } = this.operator;
    const isFirst = disks.every(({ origin, isForced }) => origin === "first" && !isForced);
    if (!isFirst || removedHosts.size > 0) return false;

    for (const host of hosts) {
      if (!isServing(yield* this.operator.observe(host))) return false;
    }
    return true;
  }

  /** Without a restore or a force, a host that kept its disk prevails over emptied ones. */
  *#checkFlagsReplaceNothing(): Steps {
    const { operator } = this;
    const survivors = allHosts.filter((host) => !operator.wipedHosts.has(host));
    const started = operator.startedDisks.flatMap((disks) => [...disks]);
    const hasDecided = started.some(
      ({ origin, isForced }) => isForced || (origin !== "first" && origin !== "empty"),
    );
    // An empty cluster that has accepted writes looks like one that was created on purpose.
    const hasNewWrites = operator.attemptedPuts.some(({ origin }) => origin === "empty");
    const isContested = this.#hosts.kind === "flags" && hasNewWrites;
    if (survivors.length === 0 || hasDecided || isContested) return;
    if (this.#beginsUnused) {
      this.#onChecked("unusedImport");
      return;
    }

    const emptied = allHosts.filter((host) => operator.diskOf(host).origin === "empty");
    yield* operator.expectSoon(emptied, "members with empty disks stop", (all) =>
      all.every(({ state }) => state === "lostLog" || state === "refused"),
    );

    const keys = [...operator.puts].flatMap(([key, disk]) => (disk.origin === "first" ? key : []));
    yield* operator.expectSoon(survivors, "the members with the data keep it available", (all) =>
      all.every((one) =>
        isServing(one)
          ? keys.every((key) => one.keys.includes(key))
          : one.state === "waiting" && emptied.length > 1,
      ),
    );
    if (emptied.length > 1) this.#onChecked("majorityEmptied");
  }

  /** The members that a force has left behind stop, if they can reach the forced one. */
  *#checkForceLeavesOneCluster(): Steps {
    const { operator } = this;
    const first = allHosts.filter((host) => operator.diskOf(host).origin === "first");
    const forced = first.filter((host) => operator.diskOf(host).isForced);
    if (forced.every((host) => host === this.#hosts.unreachableHost)) return;

    const left = first.filter((host) => !forced.includes(host));
    yield* operator.expectSoon(left, "the members that a force has removed stop", (all) =>
      all.every(({ state }) => state === "otherCluster" || state === "lostLog"),
    );
    if (left.length > 0) this.#onChecked("forced");
  }

  /** Two hosts with the latest file serve, and the third joins them unless its data differs. */
  *#checkRestoredCluster(): Steps {
    const { operator } = this;
    const restored = allHosts.filter((host) => operator.diskOf(host).origin === "latest");
    // Another disk that could join this history may have voted in it, or have begun a second one.
    const disturbs = (disk: Disk): boolean =>
      disk.isForced ||
      disk.origin === "empty" ||
      (disk.origin === "latest" && !operator.disks.includes(disk));
    const isDisturbed = operator.startedDisks.some((disks) => [...disks].some(disturbs));
    if (this.#hosts.kind === "init" || restored.length < 2 || isDisturbed) return;

    // A member exits if it has met only members with other data, and tells the operator to restore
    // those.
    for (const host of restored) yield* operator.stop(host);
    for (const host of restored) yield* operator.start(host);
    yield* operator.expectSoon(restored, "the members with the latest file serve", (all) =>
      all.every(isServing),
    );

    const wasOutdated = (host: number): boolean =>
      [...(operator.startedDisks[host] ?? [])].some(({ origin }) => origin === "outdated");
    if (restored.some(wasOutdated)) this.#onChecked("corrected");

    const missed = allHosts.filter((host) => operator.diskOf(host).origin === "first");
    // An imported cluster has another cluster ID than the restored one.
    if (this.#hosts.kind === "import" || missed.length === 0) return;
    yield* operator.expectSoon(missed, "a host that the restore has missed is isolated", (all) =>
      all.every(({ state }) => state === "isolated"),
    );
    this.#onChecked("missed");
  }

  /** Whether no client writes to the first import before it is repeated. */
  get #beginsUnused(): boolean {
    return this.#theme[0] === "importUnused" && this.#hosts.kind === "import";
  }

  #pick<T>(choices: readonly [T, ...T[]]): T {
    return choices[this.#random.integer(choices.length)] ?? choices[0];
  }
}
