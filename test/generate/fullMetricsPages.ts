// The metrics of a member that has something to report in each of them, which no real member has.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { Histogram } from "../../src/base/collections/histogram.ts";
import { StatusCode } from "../../src/base/errors.ts";
import type { MemberNumbers } from "../../src/member/numbers.ts";
import { GrpcStats } from "../../src/server/grpc/stats.ts";
import { CountedLink } from "../../src/server/metrics/countedLink.ts";
import { DiskCounters } from "../../src/server/metrics/diskCounters.ts";
import { MetricsPage } from "../../src/server/metrics/page.ts";
import { writeProcess } from "../../src/server/metrics/process.ts";
import { serverSettings } from "../../src/server/settings.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { MetricsText } from "../../src/telemetry/metricsText.ts";
import { LocalCluster } from "../support/localCluster.ts";

export const differingPeer = {
  conflict: [
    {
      members: "m1",
      running: [{ name: "m1", url: "http://m1:2379" }],
      historyId: "1",
      origin: "restore" as const,
      revision: 1,
    },
  ],
  historyDifferences: new Map([[MemberId(2n), { index: 1, isLeader: false }]]),
  stateComparisons: new Map([
    [MemberId(2n), { differs: new Map([["keys", true] as const]), uncompared: "size" as const }],
  ]),
};

/** The process's metrics are appended, because a member reports them only on Linux. */
export const fullMetricsPages = (): string => memberPage() + processPage();

function memberPage(): string {
  const cluster = new LocalCluster(1, 1);
  cluster.tick(30);
  const { id } = cluster.leader();
  const grpc = new GrpcStats({ isTimed: true });
  grpc.client("unary", undefined);
  grpc.of("/etcdserverpb.Watch/Watch").finish(StatusCode.internal);
  const peerCertFile = join(tempDir(), "peer.crt");
  writeFileSync(peerCertFile, rootCertificates[0] ?? "");
  const checks = new Map([["readyz ping", { last: true, successes: 1, errors: 0 }]]);
  const page = new MetricsPage({
    id,
    peers: () => [id],
    numbers: () => withEveryEvent(cluster.member(id).internals.numbers(), id),
    grpc,
    disk: new DiskCounters(),
    diskUsage: () => [{ directory: "log", sizeBytes: 1, availableBytes: 1, availableInodes: 1 }],
    link: linkTo(id),
    health: { successes: 0, failures: 0, checks },
    alarms: () => [{ memberId: id, kind: 1 }],
    settings: serverSettings(),
    peerInstances: () => [{ peer: "1", instance: "1", atMs: 0 }],
    peerCertFile,
    isDrill: true,
    isInMemory: true,
    expiringClients: () => [{ name: "app", expiresMs: 0 }],
  });
  const text = page.render();
  page.close();
  return text;
}

function withEveryEvent(numbers: MemberNumbers, peer: MemberId): MemberNumbers {
  const { counters, nowMs } = numbers;
  const { sent, sendFailures, received, receiveFailures, sendSec, receiveSec } = counters.snapshots;
  const durations = new Histogram([1]);
  for (const counts of [sent, sendFailures, received, receiveFailures, counters.badFrames]) {
    counts.set(peer, 1);
  }
  for (const times of [sendSec, receiveSec]) times.set(peer, durations);
  counters.applySec.set(CommandKind.put, { done: durations, rejected: durations });
  counters.promoteFailures.set("reason", 1);
  return {
    ...numbers,
    ...differingPeer,
    slowedClients: [{ client: "local", reason: "writes" }],
    operations: [{ kind: "snapshot_send", peer, startMs: nowMs - 60_000, done: 1, total: 2 }],
    acceptingPeers: new Map([[peer, true]]),
    recoveryMethod: "restore",
    retentionMin: { mode: "revision", revisions: 1 },
    minimumStop: {
      limit: "quota",
      writesPerSec: 0,
      lowerMinimum: { mode: "revision", revisions: 1 },
    },
    spaceForecasts: [{ name: "quota", bytes: 1, usedBytes: 0, secondsLeft: 1 }],
    leaseFlood: () => ({ client: "local", count: 1 }),
    prefixQuotas: () => [
      {
        prefix: "a/",
        bytesMax: 1,
        keysMax: 1,
        usedBytes: 0,
        dataBytes: 0,
        keys: 0,
        isCounting: false,
      },
    ],
  };
}

function linkTo(peer: MemberId): CountedLink {
  const link = new CountedLink(
    {
      onFrame: undefined,
      send: () => true,
      sendBulk: () => true,
      connected: () => true,
      route: () => ({ state: "direct", roundTripMs: 1 }),
      close: () => {},
    },
    { nowMs: () => 0 },
  );
  link.send(peer, new Uint8Array(1));
  return link;
}

function processPage(): string {
  const text = new MetricsText();
  writeProcess(text, {
    cpuSec: 0,
    virtualBytes: 0,
    startSec: 0,
    openFds: 0,
    maxFds: 0,
    virtualBytesMax: 0,
    networkIn: 0,
    networkOut: 0,
  });
  return text.take();
}
