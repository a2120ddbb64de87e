// An operator's actions on three hosts, with a record of where each disk came from. The rules in
// sequence.ts use that record to decide what must be true.

import { check } from "../../../src/simulator/checkers/violation.ts";
import type { Hosts, Observation, Result, SnapshotFile } from "./hosts.ts";

/**
 * Yields each promise of the hosts, and expects its value. With simulated hosts it never yields.
 */
export type Steps<T = void> = Generator<Promise<unknown>, T, unknown>;

export function* awaitResult<T>(result: Result<T>): Steps<T> {
  const isPromise = typeof result === "object" && result !== null && "then" in result;
  return (isPromise ? yield Promise.resolve(result) : result) as T;
}

export const allHosts = [0, 1, 2] as const;
/** The limit of every wait, in election timeouts. */
const timeoutsMax = 40;

export interface Disk {
  /** "first" is a disk with which the cluster was created, and "empty" one that was wiped. */
  readonly origin: "first" | "empty" | "joined" | SnapshotFile;
  hasServed?: boolean;
  /** The history in which it has last served. */
  historyId?: string;
  isForced?: boolean;
}

export type Serving = Extract<Observation, { state: "serving" }>;

export class Operator {
  readonly hosts: Hosts;
  readonly disks: Disk[] = allHosts.map(() => ({ origin: "first" }));
  /** For each host, the disks on which a member has been started. */
  readonly startedDisks = allHosts.map(() => new Set<Disk>());
  /** The hosts whose first disk has been wiped at some time. */
  readonly wipedHosts = new Set<number>();
  /** The hosts whose removal the operator has requested. */
  readonly removedHosts = new Set<number>();
  /** The acknowledged puts, with the disk of the member that has responded. */
  readonly puts = new Map<string, Disk>();
  /** The disks of the members to which puts were sent. A put that has failed may be applied too. */
  readonly attemptedPuts: Disk[] = [];
  /** The hosts that start etcd. */
  readonly etcdHosts = new Set<number>();

  #hasForced = false;
  readonly #wipedDisks = new Map<number, Disk>();
  readonly #trace: (line: string) => void;
  readonly #lines: string[] = [];

  constructor(hosts: Hosts, trace: (line: string) => void) {
    this.hosts = hosts;
    this.#trace = trace;
    if (hosts.kind === "conversion") {
      for (const host of allHosts) this.etcdHosts.add(host);
    }
  }

  diskOf(host: number): Disk {
    return this.disks[host] ?? { origin: "empty" };
  }

  *start(host: number): Steps {
    this.note(`start h${host}`);
    this.startedDisks[host]?.add(this.diskOf(host));
    yield* awaitResult(this.hosts.start(host, { force: false }));
  }

  /** Checks first why the member has exited, if it has. */
  *stop(host: number): Steps {
    yield* this.observe(host);
    this.note(`stop h${host}`);
    yield* awaitResult(this.hosts.stop(host));
  }

  *freeze(host: number): Steps {
    this.note(`freeze h${host}`);
    yield* awaitResult(this.hosts.freeze(host));
  }

  /** @returns whether the member serves afterwards. */
  *force(host: number): Steps<boolean> {
    yield* this.stop(host);
    yield* this.convert(host);

    this.note(`force h${host}`);
    this.#hasForced = true;
    const disk = this.diskOf(host);
    this.startedDisks[host]?.add(disk);
    yield* awaitResult(this.hosts.start(host, { force: true }));

    const [result] = yield* this.until([host], ([one]) => one?.state !== "waiting");
    disk.isForced ||= result?.state === "serving";
    return result?.state === "serving";
  }

  /** Leaves the host stopped, unless it runs Quorlet already. */
  *convert(host: number): Steps {
    if (!this.etcdHosts.has(host)) return;
    yield* this.stop(host);
    this.note(`convert h${host}`);
    yield* awaitResult(this.hosts.convert(host));
    this.etcdHosts.delete(host);
  }

  *copy(host: number): Steps {
    yield* this.stop(host);
    this.note(`copy the disk of h${host}`);
    yield* awaitResult(this.hosts.copy(host));
    this.wipedHosts.add(host);
    this.#wipedDisks.set(host, { ...this.diskOf(host) });
  }

  *wipe(host: number): Steps {
    yield* this.stop(host);
    yield* this.convert(host);
    this.note(`wipe h${host}`);
    yield* awaitResult(this.hosts.wipe(host));
    this.wipedHosts.add(host);
    this.#wipedDisks.set(host, this.diskOf(host));
    this.disks[host] = { origin: "empty" };
  }

  *rollBackDisk(host: number): Steps {
    const disk = this.#wipedDisks.get(host);
    if (disk === undefined) return;

    yield* this.stop(host);
    this.note(`put back the previous disk of h${host}`);
    yield* awaitResult(this.hosts.rollBackDisk(host));
    this.#wipedDisks.delete(host);
    this.disks[host] = disk;
  }

  *restore(host: number, file: SnapshotFile): Steps {
    yield* this.wipe(host);
    this.note(`restore h${host} from the ${file} file`);
    yield* awaitResult(this.hosts.restore(host, file));
    this.disks[host] = { origin: file };
  }

  *remove(host: number, via: number): Steps<boolean> {
    this.note(`remove h${host} through h${via}`);
    this.removedHosts.add(host);
    return yield* awaitResult(this.hosts.remove(host, via));
  }

  *join(host: number, via: number): Steps<boolean> {
    yield* this.wipe(host);
    this.note(`join h${host} through h${via}`);
    if (!(yield* awaitResult(this.hosts.join(host, via)))) return false;

    this.disks[host] = { origin: "joined" };
    yield* this.start(host);
    return true;
  }

  /** @returns the key, if the put was acknowledged. */
  *put(host: number): Steps<string | undefined> {
    this.attemptedPuts.push(this.diskOf(host));
    const key = `key${this.attemptedPuts.length}`;
    const isAcknowledged = yield* awaitResult(this.hosts.put(host, key));
    this.note(`put ${key} through h${host}: ${isAcknowledged ? "acknowledged" : "failed"}`);
    if (!isAcknowledged) return undefined;

    this.puts.set(key, this.diskOf(host));
    yield* this.observe(host);
    return key;
  }

  /** Also checks the invariants that hold at every moment. */
  *observe(host: number): Steps<Observation> {
    const observation = yield* awaitResult(this.hosts.observe(host));
    const disk = this.diskOf(host);
    if (isServing(observation)) {
      disk.hasServed = true;
      disk.historyId = observation.historyId;
      this.#checkNothingIsLost(host, observation);
    }
    if (observation.state === "lostLog" || observation.state === "otherCluster") {
      this.#checkStopIsJustified(host);
    }

    const hasData = disk.hasServed || disk.origin === "latest" || disk.origin === "outdated";
    const isWrong = observation.state === "removed" && hasData && !this.removedHosts.has(host);
    this.expect(!isWrong, `h${host} has left for good, although nobody removed it`);
    return observation;
  }

  /** Losing one disk of three voters loses no acknowledged write. */
  #checkNothingIsLost(host: number, { keys }: Serving): void {
    if (this.wipedHosts.size > 1 || this.removedHosts.size > 1 || this.#hasForced) return;

    // With `init`, or in a grown cluster, a restore creates a cluster of one member.
    const isRestored = ({ origin }: Disk): boolean => origin === "latest" || origin === "outdated";
    const disks = this.startedDisks.flatMap((started) => [...started]);
    if ((this.hosts.kind === "init" || this.hosts.isGrown) && disks.some(isRestored)) return;

    const lost = [...this.puts.keys()].filter((key) => !keys.includes(key));
    this.expect(lost.length === 0, `h${host} serves without the acknowledged ${lost.join(", ")}`);
  }

  /**
   * Without a force, a member that has served stops only if flags have created its data again, and
   * only for a history to which clients have written.
   */
  #checkStopIsJustified(host: number): void {
    const { historyId, origin } = this.diskOf(host);
    if (historyId === undefined || this.#hasForced) return;

    const hasOtherWrites = this.attemptedPuts.some((disk) => disk.historyId !== historyId);
    this.expect(hasOtherWrites, `h${host} has stopped for a member without clients' writes`);

    const mayBeProvisional = origin === "empty" || origin === "joined";
    this.expect(mayBeProvisional, `h${host} has stopped, although nobody removed or replaced it`);
  }

  /** @returns the last observations, whether or not the condition has become true in time. */
  *until(
    hosts: readonly number[],
    condition: (observations: readonly Observation[]) => boolean,
    waitTimeouts = timeoutsMax,
  ): Steps<readonly Observation[]> {
    for (let timeouts = 0; ; timeouts += 0.5) {
      const observations: Observation[] = [];
      for (const host of hosts) observations.push(yield* this.observe(host));
      if (condition(observations) || timeouts >= waitTimeouts) {
        this.note(hosts.map((host, at) => `h${host} is ${observations[at]?.state}`).join(", "));
        return observations;
      }
      yield* awaitResult(this.hosts.pause(0.5));
    }
  }

  /** @param rule what must become true in time. */
  *expectSoon(
    hosts: readonly number[],
    rule: string,
    condition: (observations: readonly Observation[]) => boolean,
  ): Steps<readonly Observation[]> {
    const observations = yield* this.until(hosts, condition);
    this.expect(condition(observations), `expected that ${rule}`);
    return observations;
  }

  /** Repeats an action that may fail while a leader is elected. */
  *retry(name: string, action: () => Steps<unknown>): Steps {
    for (let timeouts = 0; !(yield* action()); timeouts += 2) {
      this.expect(timeouts < timeoutsMax, `${name} keeps failing`);
      yield* awaitResult(this.hosts.pause(2));
    }
  }

  expect(condition: boolean, message: string): void {
    const { kind, unreachableHost } = this.hosts;
    const nat = unreachableHost === undefined ? "" : `, h${unreachableHost} behind NAT`;
    check(condition, "operator", () => [`${message} (${kind}${nat})`, ...this.#lines].join("\n  "));
  }

  note(line: string): void {
    this.#lines.push(line);
    this.#trace(line);
  }
}

export const isServing = (observation: Observation | undefined): observation is Serving =>
  observation?.state === "serving";
