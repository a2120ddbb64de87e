// The ordinary clients, which are the columns of the table. Each has one operation that must finish
// within the deadline, whatever else happens. They use the typed client, with both voters'
// addresses.
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { errorMessage } from "../../../src/base/builtins.ts";
import { CallError, type Client, type LiveView, op } from "../../../src/quorlet.ts";
import { succeeds, timeoutMs } from "../../support/servers/setupHost.ts";
import type { Cleanup } from "./cleanup.ts";
import type { ProductionCluster } from "./productionCluster.ts";
import { poll, within } from "./waiting.ts";

/** The watcher and the view follow this prefix. */
export const followedPrefix = "/app/followed/";
const listed = { prefix: "/app/listed/", keys: 100, valueBytes: 3000 } as const;
/** Too large for the memory that is reserved for small responses. */
const eventBytes = 20_000;
/** The lowest that the default election timeout allows. */
const lockTtlSec = 2;
const retryPauseMs = 200;

/** The pause after each operation. Those that start a process are repeated less often. */
export const pausesMs = {
  writer: 100,
  lister: 500,
  watcher: 500,
  view: 500,
  lock: 500,
  backup: 200,
  compact: 2000,
  renewal: 15_000,
  doctor: 15_000,
} as const;
export type ClientName = keyof typeof pausesMs;
export const clientNames = Object.keys(pausesMs) as readonly ClientName[];

/** The state of the cluster that a disturbance has brought about. */
export interface Truth {
  failuresTolerated: 0 | 1;
  /** `doctor` must print this. */
  finding?: RegExp;
  /** Whether `doctor` cannot see enough, and may therefore promise less or nothing. */
  isPartlyHidden?: true;
  /** Where `doctor` connects. By default, it runs on the first member's host. */
  doctorUrl?: string;
  /** Compaction must keep the history from this revision. */
  keptRevision: number;
}

interface Operation {
  readonly signal: AbortSignal;
  /** Sets what the failure says if the deadline passes. */
  waitsFor(text: string): void;
}

export class OrdinaryClients {
  readonly truth: Truth = { failuresTolerated: 1, keptRevision: Infinity };
  readonly #cluster: ProductionCluster;
  readonly #clients: Readonly<Record<"writer" | "lister" | "follower" | "lock", Client>>;
  /** Compaction must not overtake these, since they would then start afresh and hide a stall. */
  readonly #confirmed = { watcher: 0, view: 0, backup: 0 };
  readonly #watched = { keys: new Set<string>(), revision: 0, error: undefined as unknown };
  #view!: LiveView<string>;
  #viewError = "none";
  #count = 0;

  private constructor(cluster: ProductionCluster, cleanup: Cleanup) {
    this.#cluster = cluster;
    const connect = (): Client => {
      const client = cluster.connect("app");
      cleanup.defer(() => client.close());
      return client;
    };
    this.#clients = { writer: connect(), lister: connect(), follower: connect(), lock: connect() };
  }

  /** The followed prefix must be empty. */
  static async open(cluster: ProductionCluster, cleanup: Cleanup): Promise<OrdinaryClients> {
    const clients = new OrdinaryClients(cluster, cleanup);
    await clients.#start();
    return clients;
  }

  /**
   * Runs the operation of one client. It is repeated while the cluster is unavailable, as during an
   * election. The writer sends so little that it must never be rejected as too much.
   */
  async run(name: ClientName, deadlineMs: number, rowEnded: AbortSignal): Promise<void> {
    if (name === "compact") return await this.#compact(deadlineMs, rowEnded);
    let state = "";
    let lastError = "";
    const waitsFor = (text: string): void => {
      state = text;
    };
    const operation = {
      writer: this.#write,
      lister: this.#list,
      watcher: this.#watch,
      view: this.#followView,
      lock: this.#takeOverLock,
      backup: this.#backUp,
      renewal: this.#renew,
      doctor: this.#diagnose,
    }[name];
    try {
      await within(
        deadlineMs,
        () => state + lastError,
        async (signal) => {
          for (;;) {
            try {
              return await operation.call(this, { signal, waitsFor });
            } catch (error) {
              const isUnavailable = error instanceof CallError && error.reason === "unavailable";
              if (
                !isUnavailable ||
                (name === "writer" && /too many requests/.test(error.message))
              ) {
                throw error;
              }
              lastError = `; last error: ${error.message}`;
              await sleep(retryPauseMs, undefined, { signal });
            }
          }
        },
      );
    } catch (error) {
      if (name in this.#confirmed) Object.assign(this.#confirmed, { [name]: Infinity });
      throw error;
    }
  }

  async #start(): Promise<void> {
    const { writer, follower } = this.#clients;
    const value = "v".repeat(listed.valueBytes);
    const puts = Array.from({ length: listed.keys }, (_, i) =>
      op.put(`${listed.prefix}${i}`, value),
    );
    await writer
      .txn()
      .then(...puts)
      .commit({ retryForMs: timeoutMs, repeatable: true });
    const onError = (error: unknown): void => {
      this.#viewError = errorMessage(error);
    };
    this.#view = await follower.view(followedPrefix, { onError });
    this.#view.done.catch(onError);
    const watch = follower.watch({ prefix: followedPrefix });
    await watch.ready();
    const watched = this.#watched;
    const follow = async (): Promise<void> => {
      for await (const { revision, events } of watch.batches()) {
        assert.ok(revision > watched.revision, `revision ${revision} followed ${watched.revision}`);
        for (const { kind, pair } of events) {
          if (kind === "put") watched.keys.add(pair.keyText());
          else watched.keys.delete(pair.keyText());
        }
        watched.revision = revision;
      }
      throw new Error("the watch ended");
    };
    follow().catch((error) => {
      watched.error = error;
    });
  }

  /** @returns the revision. */
  async #put(key: string, { signal, waitsFor }: Operation, bytes = 0): Promise<number> {
    waitsFor("a put has no response");
    const value = `${++this.#count}`.padEnd(bytes);
    return (await this.#clients.writer.put(key, value, { signal })).header.revision;
  }

  async #write(operation: Operation): Promise<void> {
    const revision = await this.#put("/app/written", operation);
    operation.waitsFor("a get has no response");
    const pair = await this.#clients.writer.get("/app/written", { signal: operation.signal });
    assert.ok((pair?.modRevision ?? 0) >= revision, "a get did not return the last put");
  }

  async #list({ signal, waitsFor }: Operation): Promise<void> {
    waitsFor("a list of 300 kB has no response");
    const { pairs } = await this.#clients.lister.getAll({ prefix: listed.prefix }, { signal });
    assert.equal(pairs.length, listed.keys, `a list has ${pairs.length} of ${listed.keys} keys`);
  }

  async #watch(operation: Operation): Promise<void> {
    const watched = this.#watched;
    const revision = await this.#put(`${followedPrefix}event`, operation, eventBytes);
    operation.waitsFor(`the event of revision ${revision} has not arrived`);
    await poll(() => {
      if (watched.error !== undefined) {
        throw new Error(`the watch failed: ${errorMessage(watched.error)}`);
      }
      return watched.revision >= revision;
    }, operation.signal);
    await this.#compareSize(watched.keys.size, watched.revision, operation);
    this.#confirmed.watcher = revision;
  }

  async #followView(operation: Operation): Promise<void> {
    const revision = await this.#put(`${followedPrefix}entry`, operation);
    await poll(() => {
      operation.waitsFor(
        `the view is at revision ${this.#view.revision} of ${revision}; its last error: ${this.#viewError}`,
      );
      return this.#view.revision >= revision;
    }, operation.signal);
    await this.#compareSize(this.#view.size, this.#view.revision, operation);
    this.#confirmed.view = revision;
  }

  async #compareSize(
    size: number,
    revision: number,
    { signal, waitsFor }: Operation,
  ): Promise<void> {
    waitsFor("a count of keys has no response");
    const options = { revision, countOnly: true, signal } as const;
    const result = await this.#clients.writer
      .getAll({ prefix: followedPrefix }, options)
      .catch(ignoreCompacted);
    const count = result?.count ?? size;
    assert.equal(
      size,
      count,
      `it has ${size} keys at revision ${revision}, but the store has ${count}`,
    );
  }

  async #takeOverLock({ signal, waitsFor }: Operation): Promise<void> {
    waitsFor("a free lock has not been acquired");
    const holder = this.#cluster.connect("app");
    const name = `/app/locks/${++this.#count}`;
    // Closing a client ends its keep-alives, and releases nothing.
    await holder.lock(name, { ttl: lockTtlSec, signal }).finally(() => holder.close());
    waitsFor(`the lock of a dead holder with a TTL of ${lockTtlSec} s has not been handed over`);
    const lock = await this.#clients.lock.lock(name, { ttl: 60, signal });
    waitsFor("the lock has not been released");
    await lock.unlock();
  }

  async #backUp(operation: Operation): Promise<void> {
    const revision = await this.#put("/app/backed-up", operation);
    await poll(async () => {
      const stored = await this.#cluster.backedUpRevision();
      operation.waitsFor(`the backup is at revision ${stored} of ${revision}`);
      return stored >= revision;
    }, operation.signal);
    this.#confirmed.backup = revision;
  }

  /** The wait for the clients that follow the history has their deadlines. */
  async #compact(deadlineMs: number, rowEnded: AbortSignal): Promise<void> {
    const { root } = this.#cluster;
    const options = { timeoutMs: 2 * deadlineMs, retryForMs: deadlineMs, repeatable: true };
    const revision = await within(
      deadlineMs,
      () => "a get has no response",
      async (signal) => {
        // The next revision is beyond that of every read in progress.
        const { header } = await root.getAll("/app/written", { signal, retryForMs: deadlineMs });
        return Math.min(header.revision + 1, this.truth.keptRevision);
      },
    );
    const isConfirmed = (): boolean => Math.min(...Object.values(this.#confirmed)) >= revision;
    await poll(isConfirmed, rowEnded);
    await within(
      deadlineMs,
      () => "a physical compaction has not finished",
      async (signal) => {
        const { header } = await root.getAll("/app/written", { signal, retryForMs: deadlineMs });
        await root
          .compact(Math.min(revision, header.revision), { physical: true, signal, ...options })
          .catch(ignoreCompacted);
      },
    );
  }

  /** The daemon renews only every 40 s, so each operation also renews a certificate at once. */
  async #renew({ signal, waitsFor }: Operation): Promise<void> {
    const cluster = this.#cluster;
    const certificateOf = (name: "app" | "daemon"): X509Certificate =>
      new X509Certificate(cluster.tls(name).cert);
    const { serialNumber } = certificateOf("app");
    await poll(async () => {
      waitsFor("credentials renew has not finished");
      return await succeeds(
        cluster.command(["credentials", "renew", cluster.credentialsDir("app")]),
      ).then(
        () => true,
        (error) => {
          waitsFor(`credentials renew fails: ${errorMessage(error)}`);
          return sleep(1000, false);
        },
      );
    }, signal);
    assert.notEqual(
      certificateOf("app").serialNumber,
      serialNumber,
      "the certificate was not replaced",
    );
    const { running, ending, output } = cluster.renewalDaemon;
    assert.ok(running, `the daemon ${ending}: ${output.split("\n").at(-1)}`);
    assert.ok(
      Date.parse(certificateOf("daemon").validTo) > Date.now(),
      "the daemon's certificate has expired",
    );
  }

  /** The members need some time to notice a fault, so `doctor` runs until it agrees. */
  async #diagnose({ signal, waitsFor }: Operation): Promise<void> {
    const cluster = this.#cluster;
    const { doctorUrl } = this.truth;
    const flags = doctorUrl
      ? cluster.rootFlags(doctorUrl)
      : [`--data-dir=${cluster.members[0].dataDir}`];
    waitsFor("doctor has not finished");
    await poll(async () => {
      const doctor = cluster.command(["doctor", ...flags]);
      await doctor.ended({ timeoutMs });
      const alarms = await cluster.root.maintenance.alarms({ signal });
      const difference = disagreement(
        doctor.output.replace(/\s+/g, " "),
        this.truth,
        alarms.length > 0,
      );
      if (difference === undefined) return true;
      waitsFor(`doctor ${difference}`);
      return await sleep(1000, false);
    }, signal);
  }
}

/** Findings about speed and the use of quotas depend on the moment, and are not compared. */
function disagreement(report: string, truth: Truth, hasAlarm: boolean): string | undefined {
  const [claim, count] = /can survive (\d+) more/.exec(report) ?? [];
  const summary = /(Problem: |No problems found).{0,200}/.exec(report)?.[0] ?? report.slice(-200);
  const isCautious = truth.isPartlyHidden && Number(count ?? 0) < truth.failuresTolerated;
  if (Number(count) !== truth.failuresTolerated && !isCautious) {
    return `must say that the cluster can survive ${truth.failuresTolerated} more failures, but says: ${claim ?? ""}; ${summary}`;
  }
  if (/raised the alarm/.test(report) !== hasAlarm) {
    return `${hasAlarm ? "omits an" : "reports a cleared"} alarm: ${summary}`;
  }
  if (truth.finding?.test(report) === false) return `does not report ${truth.finding}: ${summary}`;
  if (truth.failuresTolerated > 0 && /is unreachable|has a full disk/.test(report)) {
    return `reports a fault that does not exist: ${summary}`;
  }
  return undefined;
}

/** The cluster also compacts automatically. */
export function ignoreCompacted(error: unknown): undefined {
  if (error instanceof CallError && error.reason === "compacted") return undefined;
  throw error;
}
