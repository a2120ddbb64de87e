// A member's pages over HTTP, and the counters behind them: disk, peers, calls, health.

import type { MemberId } from "../../base/brand.ts";
import { etcdVersion } from "../../base/etcdVersion.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { Log } from "../../base/ports.ts";
import { systemClock } from "../../base/system.ts";
import type { Member } from "../../member/member.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import type { LogDisk } from "../../storage/wal/logDisk.ts";
import { textPage } from "../gateway/pages.ts";
import type { Page } from "../gateway/server.ts";
import { GrpcStats } from "../grpc/stats.ts";
import { CountedLink } from "../metrics/countedLink.ts";
import { MetricsPage, type MetricsSources } from "../metrics/page.ts";
import { metricsContentType } from "../metrics/text.ts";
import { DiskCounters, slowSyncMs, timedDisk } from "../metrics/timedDisk.ts";
import type { MeshEndpoint } from "./control.ts";
import { HealthCounters, healthPages } from "./health.ts";

export class MemberPages {
  readonly stats: GrpcStats;
  readonly #log: Log;
  readonly #peerCertFile: string | undefined;
  readonly #disk = new DiskCounters();
  readonly #health = new HealthCounters();
  #link: CountedLink | undefined;
  #metrics: MetricsPage | undefined;
  #leaderSinceMs: number | undefined;

  constructor(
    log: Log,
    options: { readonly isTimed: boolean; readonly peerTls: MeshEndpoint["tls"] },
  ) {
    const { peerTls = {} } = options;
    this.#peerCertFile = "auto" in peerTls ? undefined : peerTls.certFile;
    this.#log = log;
    this.stats = new GrpcStats(options);
  }

  watchDisk(disk: LogDisk): LogDisk {
    return timedDisk(disk, {
      counters: this.#disk,
      clock: systemClock,
      onSlowSync: (tookMs) =>
        this.#log.warn("slow fdatasync", {
          took: `${Math.round(tookMs)}ms`,
          "expected-duration": `${slowSyncMs / 1000}s`,
        }),
    });
  }

  get syncSec(): Histogram {
    return this.#disk.syncSec;
  }

  watchLink(link: PeerLink): PeerLink {
    this.#link = new CountedLink(link, systemClock);
    return this.#link;
  }

  /** Call it after each change of role. */
  onRole(isLeader: boolean): void {
    if (this.#link !== undefined) this.#link.isLeader = isLeader;
    this.#leaderSinceMs = isLeader ? systemClock.nowMs() : undefined;
  }

  /** Undefined unless the member is the leader. */
  get leaderForMs(): number | undefined {
    return this.#leaderSinceMs && systemClock.nowMs() - this.#leaderSinceMs;
  }

  close(): void {
    this.#metrics?.close();
  }

  /** All pages, by path. */
  open(
    member: Member,
    id: MemberId,
    more: Pick<MetricsSources, "settings" | "peerInstances">,
  ): ReadonlyMap<string, Page> {
    const link = this.#link;
    const writeObstacle = (): string | undefined => member.internals.writeObstacle;
    const pages = new Map(
      healthPages({ member: member.service, counters: this.#health, writeObstacle }),
    );
    if (link === undefined) return pages;
    const metrics = new MetricsPage({
      numbers: () => member.internals.numbers(),
      grpc: this.stats,
      disk: this.#disk,
      link,
      peers: () => member.service.members().flatMap((other) => (other.id === id ? [] : [other.id])),
      health: this.#health,
      alarms: () => member.service.alarms(),
      id,
      etcdVersion,
      ...more,
      peerCertFile: this.#peerCertFile,
    });
    this.#metrics = metrics;
    return pages.set(
      "/metrics",
      textPage(metricsContentType, () => metrics.render()),
    );
  }
}
