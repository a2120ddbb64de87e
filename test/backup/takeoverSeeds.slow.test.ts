// Several backup processes share a destination in virtual time, while they are suspended, killed
// and disconnected. The takeover and the manifests are the real code; a period has only its end.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";
import { withLastPeriod } from "../../src/backup/archive.ts";
import { ArchiveWriter, Superseded } from "../../src/backup/archiveWriter.ts";
import { DestinationError } from "../../src/backup/destination/destination.ts";
import { decodeFile, isHeld, type Manifest, parseName } from "../../src/backup/format.ts";
import { isSameHistory, withNewPeriod } from "../../src/backup/periods.ts";
import { Standby, type Takeover } from "../../src/backup/standby.ts";
import { Timeline } from "../../src/backup/timeline.ts";
import { EtcdError, errNoLeader } from "../../src/base/errors.ts";
import { Prng } from "../../src/base/prng.ts";
import { scaled } from "../support/scale.ts";
import { VirtualCluster, VirtualHost, VirtualTime, type VirtualWorld } from "./virtualHosts.ts";

const flushIntervalMs = 2_000;
const idleIntervalMs = 10_000;
/** After this time without a fault, every process has drawn its conclusions. */
const settleMs = 4 * idleIntervalMs;
const stepsPerSeed = 40;
const { signal } = new AbortController();

class Process {
  readonly #world: World;
  readonly host: VirtualHost;
  readonly cluster: VirtualCluster;
  state: "waiting" | "conflict" | "writing" = "waiting";
  /** The manifest that the last takeover continues. */
  baseNumber = 0;
  isReclaim = false;
  isStopping = false;
  #written: Manifest | undefined;
  #timeline: Timeline;
  /** When the cluster last had no revision beyond the backup. */
  #confirmedMs = 0;

  constructor(world: World, host: VirtualHost, cluster: VirtualCluster) {
    this.#world = world;
    this.host = host;
    this.cluster = cluster;
    this.#timeline = new Timeline(host);
    this.#run().catch((error: unknown) => world.failures.push(error));
  }

  /** Whether nothing has hindered it recently. */
  get isHealthy(): boolean {
    const { isAlive, suspendedUntilMs, lossyUntilMs } = this.host;
    const faultMs = Math.max(suspendedUntilMs, lossyUntilMs, this.#unreachableUntilMs);
    return isAlive && !this.isStopping && this.#world.time.nowMs > faultMs + 2 * idleIntervalMs;
  }

  get #unreachableUntilMs(): number {
    return Math.max(this.cluster.unreachableUntilMs, this.host.disconnectedUntilMs);
  }

  async #run(): Promise<void> {
    for (let standby: Standby | undefined; this.host.isAlive; await this.host.pause(100)) {
      try {
        standby ??= this.#newStandby();
        const takeover = (await standby.wait(signal)) ?? assert.fail();
        standby = undefined;
        await this.#write(takeover);
      } catch (error) {
        if (![Superseded, DestinationError, EtcdError].some((type) => error instanceof type)) {
          throw error;
        }
        if (this.state === "writing") this.state = "waiting";
      }
    }
  }

  #ask<T>(read: () => T): Promise<T> {
    return this.host.request(() => {
      if (this.#world.time.nowMs < this.#unreachableUntilMs) throw errNoLeader;
      return read();
    });
  }

  #head = () => this.#ask(() => this.cluster.head(this.#timeline.nowMs()));

  #newStandby(): Standby {
    return new Standby({
      source: {
        head: this.#head,
        auth: async () => ({ revision: 1, version: "" }),
        requireRoot: async () => {},
      },
      findGap: (period) => this.#ask(() => this.cluster.gapAfter(period)),
      destination: this.host.destination,
      runtime: this.host,
      flushIntervalMs,
      written: this.#written,
      onArchive: (_, timeline) => {
        this.#timeline = timeline;
      },
      onWait: (conflict) => {
        assert.ok(!conflict || this.#world.clusters.length > 1, "one cluster has no conflict");
        this.state = conflict ? "conflict" : "waiting";
      },
      checkCluster: () => {},
      onConfirmed: () => {},
      onError: () => {},
    });
  }

  async #write({ archive, gap, isReclaim }: Takeover): Promise<void> {
    const { host } = this;
    this.baseNumber = archive?.manifestNumber ?? 0;
    this.isReclaim = isReclaim;
    const options = { timeline: this.#timeline, idleIntervalMs, onRemovalError: () => {} };
    const writer = new ArchiveWriter(host.destination, archive, options);
    try {
      if (gap || archive === undefined) {
        const own = isReclaim ? this.#written?.periods.at(-1) : undefined;
        const reclaim = own && archive && { own, writerId: archive.manifest.writerId };
        const start = { head: await this.#head(), gap, reclaim };
        await writer.commit(withNewPeriod(writer.manifest.periods, start));
      }

      for (let dueMs = 0; host.isAlive; await host.pause(flushIntervalMs)) {
        const startMs = host.uptimeMs();
        try {
          if (await this.#flush(writer, startMs >= dueMs)) {
            dueMs = startMs + idleIntervalMs - flushIntervalMs / 2;
          }
        } catch (error) {
          if (!(error instanceof DestinationError || error instanceof EtcdError)) throw error;
        }
      }
    } finally {
      if (writer.hasCommitted) this.#written = writer.manifest;
    }
  }

  /** @returns whether a manifest was stored. */
  async #flush(writer: ArchiveWriter, isDue: boolean): Promise<boolean> {
    const { cluster } = this;
    const { period } = writer;
    const read = await this.#ask(() => ({
      ...cluster.head(this.#timeline.nowMs()),
      digests: cluster.digests(),
    })).catch(async (error: unknown) => {
      // As in recording.ts, the time of the last response is stored if the cluster is lost.
      if (this.#confirmedMs <= period.end.confirmedMs) throw error;
      await this.host.pause(1_000);
      const end = { ...period.end, confirmedMs: this.#confirmedMs };
      await writer.commit(withLastPeriod(writer.manifest, { ...period, end }).periods);
      throw error;
    });

    const { revision, sentMs: timeMs, digests } = read;
    if (revision === period.end.revision) this.#confirmedMs = timeMs;
    const { isStopping } = this;
    if (!isDue && !isStopping && revision === period.end.revision) return false;
    if (isStopping) writer.announceStop();

    const file = { name: `${period.number}`, bytes: 0, sha256: "", nextSegment: 1, eventBytes: 0 };
    const [snapshot = { ...file, revision, timeMs, authVersion: "" }] = period.snapshots;
    const end = { ...period.end, revision, confirmedMs: timeMs, digests };
    const changed = withLastPeriod(writer.manifest, { ...period, end, snapshots: [snapshot] });
    await writer.commit(changed.periods);
    this.state = "writing";
    if (isStopping) this.host.isAlive = false;
    return true;
  }
}

interface Current {
  readonly number: number;
  readonly manifest: Manifest;
  readonly process: Process;
}

class World implements VirtualWorld {
  readonly time = new VirtualTime();
  readonly random: Prng;
  readonly files = new Map<string, Buffer>();
  readonly hosts: VirtualHost[] = [];
  readonly failures: unknown[] = [];
  readonly clusters = [new VirtualCluster("a", "1", [0])];
  readonly #processes: Process[] = [];
  readonly #writerIds = new Set<string>();
  readonly #skewMs: number;
  #writes = 0;
  current: Current | undefined;
  readonly counts = { takeovers: 0, reclaims: 0, periods: 0 };

  constructor(seed: number) {
    this.random = new Prng(seed);
    this.#skewMs = this.random.oneIn(2) ? 3_600_000 : 0;
  }

  get running(): Process[] {
    return this.#processes.filter(({ host }) => host.isAlive);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.random.integer(list.length)] ?? assert.fail();
  }

  start(cluster: VirtualCluster): void {
    const [name, skewMs] = this.pick([
      ["a", 0],
      ["b", 0],
      ["c", this.#skewMs],
      ["d", -this.#skewMs],
    ] as const);
    this.#processes.push(new Process(this, new VirtualHost(this, name, skewMs), cluster));
  }

  write(cluster: VirtualCluster): void {
    cluster.writes.push(++this.#writes);
  }

  async advance(durationMs: number): Promise<void> {
    await this.time.advance(durationMs);
    assert.ifError(this.failures[0]);
  }

  readonly onCreated = (name: string, host: VirtualHost): void => {
    const parsed = parseName(name);
    const before = this.current;
    // A superseded process can fill the place of a removed manifest, which no reader uses.
    if (parsed?.kind !== "manifest" || parsed.number <= (before?.number ?? 0)) return;

    const manifest = decodeFile<Manifest>(name, this.files.get(name) ?? assert.fail()).header;
    const process = this.#processes.find((one) => one.host === host) ?? assert.fail();
    this.current = { number: parsed.number, manifest, process };

    if (before && before.manifest.writerId !== manifest.writerId) {
      this.#checkTakeover(before, this.current);
    }
    this.#writerIds.add(manifest.writerId);
  };

  #checkTakeover(before: Current, { manifest, process }: Current): void {
    assert.ok(!this.#writerIds.has(manifest.writerId), "a superseded writer never writes again");
    assert.equal(process.baseNumber, before.number, "a takeover continues the current manifest");

    const last = before.manifest.periods.at(-1) ?? assert.fail();
    if (manifest.periods.at(-1)?.number === last.number) {
      assert.equal(
        process.cluster.gapAfter(last),
        undefined,
        "only its history continues a period",
      );
    } else if (last.snapshots.length > 0) {
      const ended = manifest.periods.find(({ number }) => number === last.number);
      assert.ok(ended && isHeld(ended), "the state of another history is held");
      assert.deepEqual(ended.end, last.end);
      this.counts.periods++;
    }
    this.counts[process.isReclaim ? "reclaims" : "takeovers"]++;

    const other = before.process;
    if (other === process || !other.isHealthy || process.isReclaim) return;
    // A copy looks like the original, and a wrong clock makes the last manifest look old.
    const isCopy = other.cluster !== process.cluster && isSameHistory(last, process.cluster);
    const hasClockDoubt = other.cluster === process.cluster && this.#skewMs !== 0;
    assert.ok(isCopy || hasClockDoubt, "a healthy writer is not displaced");
  }
}

function injectFault(world: World, clustersMax: number): void {
  const { random, clusters, running, time } = world;
  const untilMs = time.nowMs + random.integer(3 * idleIntervalMs);
  const cluster = world.pick(clusters);
  const kind = random.integer(13);
  const process = running[random.integer(running.length || 1)];

  if (process === undefined || (kind < 3 && running.length < 4)) {
    world.start(cluster);
  } else if (kind === 3) {
    process.host.isAlive = false;
  } else if (kind === 4) {
    process.isStopping = true;
  } else if (kind === 5) {
    process.host.suspendedUntilMs = Math.max(untilMs, process.host.suspendedUntilMs);
  } else if (kind === 6) {
    process.host.lossyUntilMs = untilMs;
  } else if (kind === 7) {
    cluster.unreachableUntilMs = untilMs;
  } else if (kind === 9) {
    process.host.disconnectedUntilMs = untilMs;
    world.write(process.cluster);
  } else if (kind === 8 && clusters.length < clustersMax) {
    const id = `${clusters.length + 1}`;
    const copy = new VirtualCluster(cluster.clusterId, cluster.historyId, cluster.writes);
    const emptied = new VirtualCluster(cluster.clusterId, id, [0]);
    const recovered = new VirtualCluster(id, id, cluster.writes);
    clusters.push(world.pick([copy, emptied, recovered]));
  } else {
    world.write(cluster);
  }
}

async function runSeed(seed: number, clustersMax: number): Promise<World> {
  const world = new World(seed);
  for (let step = 0; step < stepsPerSeed; step++) {
    injectFault(world, clustersMax);
    await world.advance(world.random.integer(world.pick([100, flushIntervalMs, idleIntervalMs])));
  }

  for (const { host, isStopping } of world.running) {
    if (isStopping) host.isAlive = false;
  }
  if (world.running.length === 0) world.start(world.pick(world.clusters));
  await world.advance(settleMs);

  const states = (): string[] => world.running.map(({ state }) => state);
  // The remedy in the message of a conflict.
  const [first] = world.running;
  if (first && states().every((state) => state === "conflict")) {
    first.host.isAlive = false;
    world.start(first.cluster);
  }

  for (const cluster of world.clusters) world.write(cluster);
  await world.advance(2 * settleMs);

  const { manifest, process: writer } = world.current ?? assert.fail("nothing was stored");
  await world.advance(2 * idleIntervalMs);
  assert.equal(world.current?.manifest.writerId, manifest.writerId, "the writer stays");
  assert.ok(writer.host.isAlive, "there is a writer");
  assert.deepEqual(manifest.periods.at(-1)?.end.digests, writer.cluster.digests());

  const expected = ({ cluster }: Process): string =>
    cluster === writer.cluster ? "waiting" : "conflict";
  assert.deepEqual(
    states(),
    world.running.map((one) => (one === writer ? "writing" : expected(one))),
  );
  return world;
}

const firstSeed = Number(process.env.QUORLET_SEED ?? randomInt(2 ** 30));

for (const { title, clustersMax } of [
  {
    title: "the processes of one cluster have one writer at a time, and one in the end",
    clustersMax: 1,
  },
  { title: "the processes of several clusters never mix or lose their histories", clustersMax: 3 },
]) {
  test(title, async (t) => {
    const totals = { takeovers: 0, reclaims: 0, periods: 0 };
    for (let seed = firstSeed; seed < firstSeed + scaled(25); seed++) {
      const { counts } = await runSeed(seed, clustersMax).catch((cause: unknown) => {
        throw new Error(`QUORLET_SEED=${seed} fails`, { cause });
      });
      for (const name of ["takeovers", "reclaims", "periods"] as const) {
        totals[name] += counts[name];
      }
    }

    t.diagnostic(`QUORLET_SEED=${firstSeed} ${JSON.stringify(totals)}`);
    assert.ok(totals.takeovers > 0);
  });
}
