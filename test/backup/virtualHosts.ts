// Processes, clusters and a destination in virtual time, for seeded tests of the takeover.
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Runtime } from "../../src/backup/clocks.ts";
import {
  byName,
  type Destination,
  DestinationError,
} from "../../src/backup/destination/destination.ts";
import { gapInHead, HistoryGap } from "../../src/backup/follower.ts";
import type { Period, RevisionDigest } from "../../src/backup/format.ts";
import type { Head } from "../../src/backup/source.ts";
import type { Prng } from "../../src/base/prng.ts";

const epochMs = Date.UTC(2027, 0);
const latencyMsMax = 40;

export class VirtualTime {
  nowMs = 0;
  /** Sorted by time. */
  readonly #timers: { readonly dueMs: number; readonly resolve: () => void }[] = [];

  sleep(delayMs: number): Promise<void> {
    const dueMs = this.nowMs + delayMs;
    const at = this.#timers.findLastIndex((timer) => timer.dueMs <= dueMs) + 1;
    return new Promise((resolve) => void this.#timers.splice(at, 0, { dueMs, resolve }));
  }

  async advance(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    for (await nextTurn(); (this.#timers[0]?.dueMs ?? Infinity) <= endMs; await nextTurn()) {
      const timer = this.#timers.shift();
      this.nowMs = timer?.dueMs ?? endMs;
      timer?.resolve();
    }
    this.nowMs = endMs;
  }
}

export class VirtualCluster {
  readonly clusterId: string;
  readonly historyId: string;
  /** A unique number for each revision. */
  readonly writes: number[];
  unreachableUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clusterId: string, historyId: string, writes: readonly number[]) {
    this.clusterId = clusterId;
    this.historyId = historyId;
    this.writes = [...writes];
  }

  head(timeMs: number): Head {
    const { clusterId, historyId } = this;
    return {
      clusterId,
      historyId,
      revision: this.writes.length,
      sentMs: timeMs,
      receivedMs: timeMs,
    };
  }

  digests(): RevisionDigest[] {
    return [[this.writes.length, this.writes.at(-1) ?? 0, 0]];
  }

  gapAfter(period: Period): HistoryGap | undefined {
    const differs = period.end.digests.some(([revision, id]) => this.writes[revision - 1] !== id);
    return gapInHead(period, this.head(0)) ?? (differs ? new HistoryGap("it differs") : undefined);
  }
}

export interface VirtualWorld {
  readonly time: VirtualTime;
  readonly random: Prng;
  readonly files: Map<string, Buffer>;
  readonly hosts: VirtualHost[];
  /** Called when a file appears. */
  onCreated(name: string, host: VirtualHost): void;
}

/** One process with its clocks, and its connection to the destination. */
export class VirtualHost implements Runtime {
  readonly #world: VirtualWorld;
  readonly host: string;
  readonly scope: string;
  readonly pid: number;
  readonly #skewMs: number;
  isAlive = true;
  suspendedUntilMs = Number.NEGATIVE_INFINITY;
  /** Until then, some requests to the destination and some of its responses are lost. */
  lossyUntilMs = Number.NEGATIVE_INFINITY;
  /** Until then, the member that this process uses is down. */
  disconnectedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(world: VirtualWorld, name: string, skewMs: number) {
    this.#world = world;
    this.host = name;
    this.scope = name;
    this.#skewMs = skewMs;
    this.pid = world.hosts.push(this);
  }

  wallMs = (): number => epochMs + this.#skewMs + Math.floor(this.#world.time.nowMs);
  uptimeMs = (): number => this.#world.time.nowMs;
  random = (): number => this.#world.random.integer(1_000) / 1_000;
  processExists = (pid: number): boolean => this.#world.hosts[pid - 1]?.isAlive === true;

  async pause(delayMs: number): Promise<void> {
    const { time } = this.#world;
    await time.sleep(delayMs);
    while (time.nowMs < this.suspendedUntilMs) await time.sleep(this.suspendedUntilMs - time.nowMs);
    if (!this.isAlive) await new Promise(() => {});
  }

  /** The process can be suspended or killed both before and after the effect. */
  async request<T>(effect: () => T): Promise<T> {
    await this.pause(this.#world.random.integer(latencyMsMax));
    const result = effect();
    await this.pause(1);
    return result;
  }

  async #lossyRequest<T>(effect: () => T): Promise<T> {
    const mayFail = (): void => {
      const { time, random } = this.#world;
      if (time.nowMs >= this.lossyUntilMs || !random.oneIn(4)) return;
      throw new DestinationError("unavailable", "a message was lost");
    };
    const result = await this.request(() => {
      mayFail();
      return effect();
    });
    mayFail();
    return result;
  }

  get destination(): Destination {
    const { files, onCreated } = this.#world;
    const request = this.#lossyRequest.bind(this);
    return {
      location: "memory",
      create: (name, content) =>
        request(() => {
          if (files.has(name)) return false;
          files.set(name, Buffer.concat([...(content as Iterable<Uint8Array>)]));
          onCreated(name, this);
          return true;
        }),
      async *read(name) {
        const bytes = await request(() => files.get(name));
        if (bytes === undefined) throw new DestinationError("missing", `${name} is missing`);
        yield bytes;
      },
      has: (name) => request(() => files.has(name)),
      list: (prefix = "") =>
        request(() =>
          [...files]
            .filter(([name]) => name.startsWith(prefix))
            .map(([name, { length }]) => ({ name, bytes: length }))
            .sort(byName),
        ),
      remove: (name) => request(() => void files.delete(name)),
    };
  }
}
