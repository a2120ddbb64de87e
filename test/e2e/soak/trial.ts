// Runs one row of the table: a disturbance, with the ordinary clients beside it.
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Unavailable } from "../../../bench/conditions/unavailable.ts";
import type { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { anonMiB } from "../../../bench/measure/usage.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import type { Client } from "../../../src/quorlet.ts";
import { Cleanup } from "./cleanup.ts";
import type { MemberHost } from "./memberHost.ts";
import { mebibyte, socketBytesByPort } from "./memoryLimit.ts";
import {
  type ClientName,
  clientNames,
  ignoreCompacted,
  OrdinaryClients,
  pausesMs,
  type Truth,
} from "./ordinaryClients.ts";
import type { Layout, ProductionCluster, User } from "./productionCluster.ts";
import type { Column, RowResult } from "./report.ts";
import { poll, untilAborted, within } from "./waiting.ts";

const sampleMs = 250;
const delayFactor = 4;
/** A row that takes this many deadlines hangs. */
const deadlinesPerRow = 20;

export interface Disturbance {
  readonly name: string;
  readonly summary: string;
  /** Consecutive rows with the same layout share a cluster. */
  readonly layout?: Layout;
  /** Whether it changes the members for good, so that the next row needs a new cluster. */
  readonly isLastOnCluster?: true;
  /**
   * Starts the disturbance, and calls `trial.check` while it lasts.
   * @throws if its own clients get a wrong result, or `Unavailable` if this machine cannot run it.
   */
  run(trial: Trial): Promise<void>;
}

export class Trial {
  readonly cluster: ProductionCluster;
  readonly deadlineMs: number;
  /** Runs at the end of the row. */
  readonly cleanup = new Cleanup();
  readonly #delayed = new Set<ClientName>();
  readonly #ended = new AbortController();
  readonly #passed = new Set<Column>();
  readonly #failures = new Map<Column, string>();
  #clients!: OrdinaryClients;
  #isReported = false;

  private constructor(cluster: ProductionCluster, deadlineMs: number) {
    this.cluster = cluster;
    this.deadlineMs = deadlineMs;
    setMaxListeners(0, this.signal);
  }

  /** @returns also whether the cluster is fit for another row. */
  static async run(
    row: Disturbance,
    cluster: ProductionCluster,
    deadlineMs: number,
  ): Promise<{ result: RowResult; isReusable: boolean }> {
    const trial = new Trial(cluster, deadlineMs);
    const timer = setInterval(() => trial.#watchMembers(), sampleMs);
    const notRun = await trial.#disturb(row);
    const isReusable = await trial.#restore(row);
    clearInterval(timer);
    trial.#watchMembers();
    trial.#isReported = true;
    if (notRun === undefined) trial.#passed.add("members");
    const result = { name: row.name, passed: trial.#passed, failures: trial.#failures, notRun };
    return { result, isReusable: isReusable && !trial.#failures.has("members") };
  }

  /** Aborts at the end of the row. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  get truth(): Truth {
    return this.#clients.truth;
  }

  /** Each row starts with this leader. */
  get leader(): MemberHost {
    return this.cluster.members[0];
  }

  get follower(): MemberHost {
    return this.cluster.members[1];
  }

  /** A gRPC connection that is closed at the end of the row. */
  async grpc(user: User, member = this.leader): Promise<GrpcConnection> {
    const connection = await this.cluster.grpc(user, member);
    this.atEnd(() => connection.close());
    return connection;
  }

  /** A typed client that is closed at the end of the row. */
  client(user: User, members = this.cluster.voters): Client {
    const client = this.cluster.connect(user, members);
    this.atEnd(() => client.close());
    return client;
  }

  /** Closes a client when the row ends, or at once if it has ended. */
  atEnd(close: () => void): void {
    if (this.signal.aborted) close();
    else this.signal.addEventListener("abort", close);
  }

  /** Repeats a step in the background until the row ends. An error fails the row's own cell. */
  repeat(pauseMs: number, step: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (; !this.signal.aborted; await sleep(pauseMs)) await step();
    };
    loop().catch((error) => this.#fail("own", error));
  }

  /**
   * Waits for one of the row's own results.
   * @param failure what has not happened by the deadline.
   */
  expect<T>(failure: string, operation: Promise<T>, ms = this.deadlineMs): Promise<T> {
    return within(
      ms,
      () => failure,
      () => untilAborted(operation, this.signal),
    );
  }

  until(
    failure: string,
    holds: () => Promise<boolean> | boolean,
    ms = this.deadlineMs,
  ): Promise<void> {
    return within(
      ms,
      () => failure,
      (signal) =>
        poll(() => {
          this.signal.throwIfAborted();
          return holds();
        }, signal),
    );
  }

  /** @returns the current revision, once the backup has it. */
  async untilBackedUp(): Promise<number> {
    const { revision } = (await this.cluster.root.getAll("/batch/start")).header;
    const hasIt = async (): Promise<boolean> => (await this.cluster.backedUpRevision()) >= revision;
    await this.until(
      "the backup has not stored the row's keys",
      hasIt,
      delayFactor * this.deadlineMs,
    );
    return revision;
  }

  /**
   * For clients that must wait for hundreds of megabytes, or for a slow disk or link several times.
   */
  allowMoreTime(...names: readonly ClientName[]): void {
    for (const name of names) this.#delayed.add(name);
  }

  /** Keeps the ordinary compaction from discarding what is written from now on. */
  async keepHistory(): Promise<number> {
    const { header } = await this.cluster.root.put("/batch/start", "");
    this.truth.keptRevision = header.revision;
    return header.revision;
  }

  /**
   * Repeats the operations of all ordinary clients concurrently, until each has run once and
   * `activity` has ended. A client stops at its first failure. @throws the error of `activity`.
   */
  async check(activity: () => Promise<unknown> = async () => {}): Promise<void> {
    this.signal.throwIfAborted();
    const pending = new Set<ClientName | "activity">([...clientNames, "activity"]);
    const finished = new AbortController();
    setMaxListeners(0, finished.signal);
    const finish = (name: ClientName | "activity"): void => {
      pending.delete(name);
      if (pending.size === 0) finished.abort();
    };
    const repeat = async (name: ClientName): Promise<void> => {
      // A compaction in progress waits for the next operations of three other clients.
      const isNeeded = (): boolean =>
        !finished.signal.aborted || (isCompacting && ["watcher", "view", "backup"].includes(name));
      while (isNeeded() && !this.signal.aborted && !this.#failures.has(name)) {
        if (name === "compact") isCompacting = true;
        const operation = this.#clients.run(name, this.#deadlineOf(name), this.signal);
        await untilAborted(operation, this.signal).catch((error) => this.#fail(name, error));
        if (name === "compact") isCompacting = false;
        finish(name);
        await sleep(pausesMs[name], undefined, { signal: finished.signal }).catch(() => {});
      }
      finish(name);
    };
    let isCompacting = false;
    const own = activity().finally(() => finish("activity"));
    await Promise.allSettled([own, ...clientNames.map(repeat)]);
    this.signal.throwIfAborted();
    for (const name of clientNames) this.#passed.add(name);
    await own;
  }

  #deadlineOf(name: ClientName): number {
    return this.deadlineMs * (this.#delayed.has(name) ? delayFactor : 1);
  }

  /** @returns the reason if this machine cannot run the row. */
  async #disturb(row: Disturbance): Promise<string | undefined> {
    try {
      const run = async (): Promise<void> => {
        this.#clients = await OrdinaryClients.open(this.cluster, this.cleanup);
        await row.run(this);
      };
      await this.expect("the row has not ended", run(), deadlinesPerRow * this.deadlineMs);
      if (!this.#passed.has("writer")) {
        throw new Error("the row did not check the ordinary clients");
      }
      this.#passed.add("own");
    } catch (error) {
      if (error instanceof Unavailable) return error.message;
      await this.#fail("own", error);
    } finally {
      this.#ended.abort(new Error("the row has ended"));
    }
    return undefined;
  }

  /** Removes what the row has left. @returns false if the cluster must be replaced. */
  async #restore(row: Disturbance): Promise<boolean> {
    const { cluster, leader } = this;
    const { root } = cluster;
    const restore = async (signal: AbortSignal): Promise<boolean> => {
      await this.cleanup.run();
      if (row.isLastOnCluster || this.#failures.has("members")) return false;
      const retry = { signal, retryForMs: this.#deadlineOf("backup"), repeatable: true };
      await root.delete({ prefix: "/" }, retry);
      await cluster.applyPolicies();
      const { revision } = (await root.put("/batch/end", "", retry)).header;
      await poll(async () => (await cluster.backedUpRevision()) >= revision, signal);
      await root.compact(revision, { physical: true }).catch(ignoreCompacted);
      const { members } = await root.memberList();
      const id = members.find(({ name }) => name === leader.name)?.id ?? 0n;
      if ((await leader.metric("etcd_server_is_leader")) === 0) {
        await root.maintenance.moveLeader(id);
      }
      return cluster.renewalDaemon.running && (await root.maintenance.alarms()).length === 0;
    };
    return await within(
      this.#deadlineOf("backup"),
      () => "the cluster has not recovered",
      restore,
    ).catch((error) => {
      console.error(`${row.name}: replacing the cluster: ${errorMessage(error)}`);
      return false;
    });
  }

  /**
   * After the loss of a member, the other cells say nothing about the disturbance, so the row ends.
   */
  #watchMembers(): void {
    const sockets = socketBytesByPort();
    for (const { name, shouldRun, child, ports, memoryBytes } of this.cluster.members) {
      if (!shouldRun || this.#failures.has("members")) continue;
      const { ending, pid, output } = child;
      const ownMiB = anonMiB(pid);
      const socketMiB = (sockets.get(ports.client) ?? 0) / mebibyte;
      if (ending !== undefined) {
        const cause = ending.endsWith("SIGKILL")
          ? ", as for lack of memory"
          : `: ${output.split("\n").at(-1)}`;
        this.#failures.set("members", `${name} ${ending}${cause}`);
      } else if ((ownMiB + socketMiB) * mebibyte > memoryBytes) {
        const use = `${Math.round(ownMiB)} MiB of anonymous memory and ${Math.round(socketMiB)} MiB in sockets`;
        this.#failures.set("members", `${name} exceeds its limit with ${use}`);
      } else {
        continue;
      }
      this.#ended.abort(new Error("a member has failed"));
    }
  }

  async #fail(column: Column, error: unknown): Promise<void> {
    if (this.signal.aborted) return;
    // If the exit of a member has caused the error, it is noticed meanwhile.
    await sleep(2 * sampleMs);
    if (this.#isReported || this.#failures.has("members") || this.#failures.has(column)) return;
    this.#failures.set(column, errorMessage(error));
  }
}
