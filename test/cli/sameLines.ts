// Runs the same command lines with etcdctl and with Quorlet, each on its own cluster with the same
// history.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { ExitCode } from "../../src/admin/failure.ts";
import {
  type EtcdctlBinary,
  type EtcdctlResponse,
  etcdctl,
  findEtcdctls,
  noEtcdctlReason,
} from "../support/clients/etcdctl.ts";
import { Etcd, findEtcdRelease } from "../support/servers/etcd.ts";
import { serveMember } from "../support/servers/servedMember.ts";
import type { RunningCluster } from "../support/servers/server.ts";
import { retryTransient } from "../support/turns.ts";
import { ownCtl } from "./testEnvironment.ts";

export interface Line {
  /** A space-separated string, or an array. */
  readonly args: string | readonly string[];
  readonly input?: string;
  /**
   * Both tools must fail. Otherwise they must succeed, since equal errors can hide a wrong line.
   */
  readonly fails?: boolean;
  /**
   * Texts that etcd's tool takes from its library: only the exit code and the first line of stderr
   * are compared.
   */
  readonly usage?: boolean;
  /** Both tools use the same cluster, so that ids match. Only for read-only commands. */
  readonly sameCluster?: boolean;
  /** The order of the output lines is not deterministic. */
  readonly sorted?: boolean;
}

/**
 * Those that both print alike; protobuf has ids, so only responses of the same cluster can be
 * compared.
 */
export const forms = ["simple", "json", "fields", "table"];

const cheapHashes = "--bcrypt-cost=4";
/** The commands keep the output formats of etcdctl 3.5. */
const { binary: etcd, skip: noEtcd } = findEtcdRelease("3.5");
const binary = findEtcdctls().find(({ version }) => version === "3.5");
const clusters = new Map<string, Promise<Sides["clusters"]>>();

/** What a real etcd was not needed for: another server has no part in it either. */
const rejectedLines = new Set<Line>();

after(async () => {
  for (const pair of clusters.values()) await Promise.all((await pair).map((one) => one.stop()));
});

/** Two tests: on a real etcd, and on Quorlet. */
export function compareOnBoth(family: string, lines: readonly Line[]): void {
  const start = {
    etcd: () =>
      etcd
        ? Etcd.start({ binary: etcd, flags: ["--unsafe-no-fsync", cheapHashes] })
        : assert.fail(`${noEtcd}`),
    Quorlet: () => serveMember([cheapHashes]),
  };
  for (const [name, startOne] of Object.entries(start)) {
    const skip = noEtcd || (!binary && noEtcdctlReason);
    test(`commands for ${family} print the same as etcdctl on ${name}`, { skip }, async () => {
      if (!binary) return;
      const pair = clusters.get(name) ?? Promise.all([startOne(), startOne()]);
      clusters.set(name, pair);
      const requested = lines.filter((line) => !rejectedLines.has(line));
      await compareLines({ binary, clusters: await pair }, requested);
    });
  }
}

interface Sides {
  readonly binary: EtcdctlBinary;
  /** Asked by the real etcdctl, and by ours. */
  readonly clusters: readonly [RunningCluster, RunningCluster];
}

/** Lines may refer to leases and members from earlier responses: `$1` is the first one. */
async function compareLines(
  { binary, clusters: [theirs, ours] }: Sides,
  lines: readonly Line[],
): Promise<void> {
  const known: { theirs: string[]; ours: string[] } = { theirs: [], ours: [] };
  async function compare(line: Line): Promise<void> {
    const words = typeof line.args === "string" ? line.args.split(" ") : line.args;
    const args = ["--dial-timeout=20s", ...words];
    const input = line.input ?? "";
    const requested = line.sameCluster ? ours : theirs;
    const [wanted, got] = await Promise.all([
      etcdctl({
        binary,
        endpoints: requested.endpoints,
        args: filled(args, line.sameCluster ? known.ours : known.theirs),
        input,
      }),
      ownCtl({
        args: ["--endpoints", ours.endpoints.join(), ...filled(args, known.ours)],
        input,
      }),
    ]);
    assert.equal(
      wanted.code !== 0,
      line.fails === true,
      `etcdctl ${words.join(" ")} exits with ${wanted.code}: ${wanted.stderr}`,
    );

    if (line.usage || wanted.code === ExitCode.badArguments) rejectedLines.add(line);
    known.theirs.push(...idsIn(wanted.stdout));
    known.ours.push(...idsIn(got.stdout));
    assert.deepEqual(
      comparable(got, ours, line),
      comparable(wanted, requested, line),
      `etcdctl ${args.join(" ")}`,
    );
  }
  for (const line of lines) {
    // A background flush can change the database size between the two requests.
    if (`${line.args}`.startsWith("endpoint status")) {
      await retryTransient(() => compare(line), "both clients print the same status");
    } else {
      await compare(line);
    }
  }
}

/** Response fields that etcdctl 3.5 does not know and later versions print as Quorlet does. */
const newerFields =
  /,"(hash_revision|storageVersion|dbSizeQuota|downgradeInfo)":("[^"]*"|\d+|\{[^}]*\})/g;
const newerLines = /^"(DBSizeInUse|DBSizeQuota|HashRevision)" : \d+\n/gm;
/** In a list with hexadecimal IDs, later versions use this spelling, and Quorlet prints both. */
const newerClientUrls = /"clientURLs":\[[^\]]*\],(?="clientURLS")/g;

const filled = (args: readonly string[], ids: readonly string[]): readonly string[] =>
  args.map((arg) => arg.replaceAll(/\$(\d+)/g, (_, place) => ids[Number(place) - 1] ?? "none"));

/** Ids of leases and members, in the order in which they are printed. */
const idsIn = (text: string): readonly string[] =>
  [...text.matchAll(/\b(?:lease|Member) +([\da-f]{12,16})\b/g)].map(([, id = ""]) => id);

function comparable(
  { code, stdout, stderr }: EtcdctlResponse,
  { endpoints }: RunningCluster,
  { usage = false, sorted = false }: Line,
): object {
  const output = stderr.split("\n").filter((line) => !line.startsWith('{"level"'));
  if (usage) return { code, stderr: output[0] };
  const plain = (text: string): string =>
    endpoints
      .reduce((left, endpoint, i) => left.replaceAll(endpoint, `ENDPOINT-${i}`), text)
      .replaceAll(/http:\/\/127\.0\.0\.1:\d{5}/g, "PEER-URL")
      .replaceAll(newerFields, "")
      .replaceAll(newerLines, "")
      .replaceAll(newerClientUrls, "")
      // A short id has blanks before it.
      .replaceAll(/ {2,}(?=[\da-f]{12,15}\b)/g, " ")
      .replaceAll(/\b[\da-f]{12,16}\b|\b\d{13,}\b/g, "ID")
      .replaceAll(/(?<=took = |"took":"|"Took" : )[\d.]+[µm]?s/g, "TIME")
      // Members are listed by their ids, which differ.
      .replaceAll(/(?<=ETCD_INITIAL_CLUSTER=")[^"]*/g, (list) => list.split(",").sort().join())
      // Elections of a new cluster may take another turn.
      .replaceAll(/(?<="(raft_term|RaftTerm)" ?: ?)\d+/g, "TERM");
  // The width of a column depends on the duration in it.
  const shown = / TOOK /.test(stdout)
    ? plain(stdout)
        .replaceAll(/ +[\d.]+[µm]?s /g, " TIME ")
        .replaceAll(/ +/g, " ")
        .replaceAll(/─+/g, "─")
    : plain(stdout);
  return {
    code,
    stdout: sorted ? shown.split("\n").sort() : shown,
    stderr: plain(output.join("\n")),
  };
}
