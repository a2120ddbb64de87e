// A year of a cluster of `init --production`, with a backup and one long-lived program. Members,
// users and certificates are replaced meanwhile. The last week must cost what the first one did.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { generateIdentity } from "age-encryption";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { removeDir } from "../../../bench/harness/tempDir.ts";
import { anonMiB, cpuMsOf, readUsage } from "../../../bench/measure/usage.ts";
import { columns } from "../../../bench/report/table.ts";
import { connectFromDirectory } from "../../../src/quorlet.ts";
import { succeeds, timeoutMs } from "../../support/servers/setupHost.ts";
import type { ProgramRequest, ProgramResponse } from "./agedProgram.ts";
import { readMetrics } from "./memberHost.ts";
import { mebibyte } from "./memoryLimit.ts";
import { dayMs, MovedClock } from "./movedClock.ts";
import { PlainCluster } from "./plainCluster.ts";
import { poll, within } from "./waiting.ts";

const growthFactorMax = 1.5;
const daysPerMonth = 30;
const daysPerRotation = 160;
const daysPerWeek = 7;

/** The work of one day. Each move of the clock follows some rounds of the program. */
interface Pace {
  readonly moves: number;
  readonly roundsPerMove: number;
}

/**
 * The pace of the two weeks that are compared. Such a week rewrites every key, after which the
 * store's pages stay partly empty, and the segments of the log reach their full size.
 */
const busyPace: Pace = { moves: 4, roundsPerMove: 10 };
const quietPace: Pace = { moves: 1, roundsPerMove: 2 };
/** By default, a log grows for its first 105,000 entries. The first week has about 4,000. */
const logFlags = ["--snapshot-count=500", "--snapshot-catchup-entries=250"];
/**
 * The compactor samples the revision ten times an hour, but at most once per move. The retention of
 * `--production` would therefore keep 720 moves. This one keeps ten.
 */
const retention = "1h";
/** The default would take a snapshot at every move. */
const snapshotDays = 3;
const snapshotWaitMs = 2000;
/** Each time is the least of this many measurements. */
const repetitions = 3;
const measuredRounds = 60;
/** A store's file grows for these rounds and for their compaction, which follows within this time. */
const daysAfterMeasuredRounds = 4;

type Figures = ReadonlyMap<string, number>;

const logFiles = ["*.wal", "spare-*.tmp"];
const withoutLog = logFiles.map((pattern) => `--exclude=${pattern}`);

function diskMiB(directory: string, options: readonly string[] = []): number {
  const output = execFileSync("du", ["-sk", ...options, directory], { encoding: "utf8" });
  return Number.parseInt(output, 10) / 1024;
}

/** Unlike `du`, it accepts that a segment is removed meanwhile. */
function logMiB(dataDir: string): number {
  const paths = globSync(
    logFiles.map((pattern) => `**/${pattern}`),
    { cwd: dataDir },
  );
  const sizes = paths.map((path) => statSync(join(dataDir, path), { throwIfNoEntry: false })?.size);
  return sizes.reduce((sum: number, bytes = 0) => sum + bytes, 0) / mebibyte;
}

async function leastOf(measure: () => Promise<number>): Promise<number> {
  let least = Infinity;
  for (let i = 0; i < repetitions; i++) least = Math.min(least, await measure());
  return least;
}

class AgedCluster {
  readonly #cluster: PlainCluster;
  readonly #backupDir: string;
  readonly #keyFile: string;
  #program!: Child;
  #backup!: Child;
  #backupMetricsPort = 0;
  #credentials = "";
  /** A log grows and shrinks in cycles, so its size at one moment says little. */
  #peakLogMiB = 0;

  constructor(cluster: PlainCluster) {
    this.#cluster = cluster;
    this.#backupDir = join(cluster.folder, "backup");
    this.#keyFile = join(cluster.folder, "backup-key.txt");
  }

  get output(): string {
    const others = `--- backup\n${this.#backup?.output}\n--- program\n${this.#program?.output}`;
    return `${this.#cluster.output}\n${others}`;
  }

  async start(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.form(["--production"]);
    await cluster.run("config", "set", "retention", retention);
    writeFileSync(this.#keyFile, `${await generateIdentity()}\n`, { mode: 0o600 });
    [this.#backupMetricsPort = 0] = await freePorts(1);
    this.#backup = cluster.launch([
      ...["backup", "run", `--to=${this.#backupDir}`, `--key-file=${this.#keyFile}`],
      ...["--include-cas", `--snapshot-interval=${snapshotDays * 24}h`],
      `--listen-metrics-urls=http://127.0.0.1:${this.#backupMetricsPort}`,
    ]);

    // No daemon renews this certificate.
    this.#credentials = await cluster.issue("app", "--prefix=/app/", "--ttl=2160h");
    const script = fileURLToPath(new URL("agedProgram.ts", import.meta.url));
    const args = ["--expose-gc", script, this.#credentials];
    this.#program = new Child({ command: process.execPath, args, hasChannel: true });
    cluster.cleanup.defer(() => this.#program.kill9());
    await this.#program.line({ pattern: /^ready$/, timeoutMs });
  }

  async work(request: ProgramRequest = { rounds: 1 }): Promise<ProgramResponse> {
    const response = (await this.#program.ask(request, timeoutMs)) as ProgramResponse;
    const logs = this.#cluster.members.map(({ dataDir }) => logMiB(dataDir));
    this.#peakLogMiB = Math.max(this.#peakLogMiB, ...logs);
    return response;
  }

  /** The next move of the clock would make the backup's requests time out. */
  async untilBackedUp(revision: number): Promise<void> {
    const read = async (name: string): Promise<number> =>
      (await readMetrics(this.#backupMetricsPort)).get(`quorlet_backup_${name}`) ?? 0;
    const hasWrites = async (): Promise<boolean> => (await read("revision")) >= revision;
    const describe = (): string => `the backup lacks revision ${revision}`;
    await within(timeoutMs, describe, (signal) => poll(hasWrites, signal));

    // After a snapshot that seemed to take a day, the backup pauses until a later move.
    const endMs = Date.now() + snapshotWaitMs;
    const dueMs = Date.now() - snapshotDays * dayMs;
    const mayMove = async (): Promise<boolean> =>
      Date.now() > endMs || 1000 * (await read("last_snapshot_timestamp_seconds")) > dueMs;
    await poll(mayMove, AbortSignal.timeout(timeoutMs));
  }

  /** One member in turn is lost or leaves. The first one runs all year, so that a leak shows. */
  async replaceMember(month: number): Promise<void> {
    const cluster = this.#cluster;
    const isLost = month % 2 === 0;
    const at = isLost ? 1 : 2;
    const old = cluster.members[at];
    if (!isLost) await succeeds(cluster.launch(["leave"], old));
    await old.kill();
    removeDir(old.dataDir);

    const token = await cluster.run("token", "create", "--ttl=1h");
    const host = await cluster.createHost();
    const command = ["join", token];
    if (isLost) command.push(`--replace=${old.name}`);
    cluster.members[at] = host;
    await host.start(command);
  }

  async replaceUser(month: number): Promise<void> {
    const cluster = this.#cluster;
    const user = `team${month}`;
    const client = connectFromDirectory(await cluster.issue(user, `--prefix=/${user}/`));
    await client.put(`/${user}/greeting`, "hello").finally(() => client.close());
    if (month === 0) return;

    const former = `team${month - 1}`;
    await cluster.run("user", "delete", former);
    await cluster.run("role", "delete", former);
    await cluster.run("del", "--prefix", `/${former}/`);
  }

  /** The program checks the CAs once a minute, but the overlap lasts only seven moves. */
  async rotateAuthorities(clock: MovedClock): Promise<void> {
    const read = (): string => readFileSync(join(this.#credentials, "client.crt"), "utf8");
    const before = read();
    await this.#cluster.run("ca", "rotate");
    clock.advance(60_000);
    await within(
      timeoutMs,
      () => "the program has not renewed its certificate",
      (signal) => poll(() => read() !== before, signal),
    );
  }

  /** The CPU time of all members for one call. */
  measureCallMs(): Promise<number> {
    const pids = this.#cluster.members.map(({ child }) => child.pid);
    return leastOf(async () => {
      const beforeMs = cpuMsOf(readUsage(pids));
      const { callCount } = await this.work({ rounds: measuredRounds });
      return (cpuMsOf(readUsage(pids)) - beforeMs) / callCount;
    });
  }

  /** It ends with restarts of the first member, which then leads again. */
  async measure(): Promise<Figures> {
    const { members } = this.#cluster;
    const [first] = members;
    const pids = members.map(({ child }) => child.pid);
    const figures = new Map<string, number>();

    figures.set("Memory of the largest member (MiB)", Math.max(...pids.map(anonMiB)));
    const disks = members.map(({ dataDir }) => diskMiB(dataDir, withoutLog));
    figures.set("Disk of the largest member, without log (MiB)", Math.max(...disks));
    figures.set("Largest log until then (MiB)", this.#peakLogMiB);
    const { memoryBytes = NaN } = await this.work({ rounds: 0, measuresMemory: true });
    figures.set("Heap and buffers of the program (MiB)", memoryBytes / mebibyte);
    figures.set("Memory of the program (MiB)", anonMiB(this.#program.pid));
    assert.ok(this.#backup.running, "the backup has exited");
    figures.set("Memory of the backup (MiB)", anonMiB(this.#backup.pid));
    figures.set("Disk of the backup (MiB)", diskMiB(this.#backupDir));

    const restartMs = await leastOf(async () => {
      await first.stop();
      // At the year's end, the program started with neither of the two remaining members.
      await this.work();
      const { pid } = await first.start();
      return cpuMsOf(readUsage([pid]));
    });
    figures.set("CPU time of a restart (ms)", restartMs);
    for (const member of members.slice(1)) {
      if ((await member.metric("etcd_server_is_leader")) === 0) continue;
      await succeeds(this.#cluster.launch(["move-leader", first.name], member));
    }
    return figures;
  }

  async checkHealth(): Promise<void> {
    // A sync during a move of the clock seems to take a day, so doctor would report a slow disk.
    for (const member of this.#cluster.members.slice(1)) {
      await member.stop();
      await member.start();
    }
    await this.untilBackedUp((await this.work()).revision);

    const source = [`--from=${this.#backupDir}`, `--key-file=${this.#keyFile}`];
    console.log(await this.#cluster.run("backup", "verify", ...source));
    console.log(await this.#cluster.run("doctor"));
  }
}

/** @returns whether no figure has grown too much. @throws if a call or a command fails. */
export async function runAged(days: number): Promise<boolean> {
  const clock = MovedClock.install();
  await using cluster = new PlainCluster(undefined, (host) => {
    host.flags = [...host.flags, ...logFlags];
  });
  const aged = new AgedCluster(cluster);
  let day = 0;

  const liveUntil = async (lastDay: number, { moves, roundsPerMove }: Pace): Promise<void> => {
    while (day < lastDay) {
      day++;
      for (let i = 0; i < moves; i++) {
        const { revision } = await aged.work({ rounds: roundsPerMove });
        clock.advance(dayMs / moves);
        await aged.untilBackedUp(revision);
      }
      if (day % daysPerRotation === 0) await aged.rotateAuthorities(clock);
      if (day % daysPerMonth === 0) {
        await aged.replaceMember(day / daysPerMonth);
        await aged.replaceUser(day / daysPerMonth);
      }
      if (day % daysPerMonth === 0 || day === lastDay) {
        console.error(`day ${day}, ${clock.realSec.toFixed()} s`);
      }
    }
  };

  const liveBusyWeek = async (lastDay: number): Promise<Figures> => {
    await liveUntil(lastDay - daysAfterMeasuredRounds, busyPace);
    const callMs = await aged.measureCallMs();
    await liveUntil(lastDay, busyPace);
    return new Map([
      ["CPU time of all members per operation (ms)", callMs],
      ...(await aged.measure()),
    ]);
  };

  try {
    await aged.start();
    await aged.replaceUser(0);
    const young = await liveBusyWeek(daysPerWeek);
    await liveUntil(days - daysPerWeek, quietPace);
    const hasPassed = compare(young, await liveBusyWeek(days), day);
    await aged.checkHealth();
    return hasPassed;
  } catch (error) {
    console.error(`${aged.output}\nThe failure was on day ${day}.`);
    throw error;
  }
}

/** Prints the table. */
function compare(young: Figures, old: Figures, day: number): boolean {
  const rows = [["", "Day 7", `Day ${day}`, "Ratio", `Within ${growthFactorMax}`]];
  let hasPassed = true;
  for (const [name, before] of young) {
    const after = old.get(name) ?? NaN;
    const isWithin = after / before <= growthFactorMax;
    hasPassed &&= isWithin;
    const numbers = [before, after, after / before].map((value) => value.toFixed(2));
    rows.push([name, ...numbers, isWithin ? "yes" : "NO"]);
  }
  console.log(columns(rows).join("\n"));
  return hasPassed;
}
