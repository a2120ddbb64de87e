// Decides whether a backup is far behind its cluster, and lets `doctor` find that out.
import { emptyBytes } from "../base/bytes.ts";
import type { Channel, ClientStream } from "../client/connection/channel.ts";
import { laggingBackupWatchId } from "../protocol/backupWatch.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import { WatchFilter } from "../protocol/proto/watch.ts";
import { decodeWatchHead, encodeWatchRequest } from "../protocol/proto/watchCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { BackupError, endTimeOf, type Manifest, type Period, writerOf } from "./format.ts";
import { isSameHistory } from "./periods.ts";
import { manifestDelayMs } from "./restorePoint.ts";
import type { Head } from "./source.ts";
import { timeText, WallClock } from "./wallClock.ts";

/** The default, which applies to manifests that do not record their writer. */
const idleIntervalMsDefault = 60_000;

/**
 * A working backup stores the time at least once per idle interval, and a write after at most one
 * flush interval, which is no longer.
 */
export const lagMsMax = (idleIntervalMs: number): number => 2 * idleIntervalMs + manifestDelayMs;

/** @returns the wall-clock time at which the backup ends, if it has stored nothing for too long. */
export function findOverdueEnd(manifest: Manifest, nowMs: number): number | undefined {
  const period = manifest.periods.at(-1);
  const endMs = period ? new WallClock(manifest).toWall(endTimeOf(period)) : 0;
  const idleIntervalMs = writerOf(manifest)?.idleIntervalMs ?? idleIntervalMsDefault;
  return nowMs - endMs > lagMsMax(idleIntervalMs) ? endMs : undefined;
}

/**
 * @param head must have been read before the manifest, and has wall-clock times.
 * @throws {BackupError} if the backup is far behind that cluster, or does not follow it.
 */
export function requireCurrent(manifest: Manifest, head: Head): void {
  const period = manifest.periods.at(-1);
  if (period === undefined) return;

  if (!isSameHistory(period, head)) {
    throw new BackupError(
      `the backup is behind the cluster: its last period has ${identityText(period)}, but the endpoints have ${identityText(head)}. Check that backup run follows this cluster, and read its log.`,
    );
  }

  const endMs = findOverdueEnd(manifest, head.sentMs);
  if (endMs === undefined || period.end.revision === head.revision) return;
  throw new BackupError(
    `the backup is behind the cluster: it ends with revision ${period.end.revision} at ${timeText(endMs)}, but the cluster has revision ${head.revision}. Check that backup run is running, and read its log.`,
  );
}

const identityText = ({ clusterId, historyId }: Pick<Period, "clusterId" | "historyId">): string =>
  historyId ? `cluster ${clusterId} with history ID ${historyId}` : `cluster ${clusterId}`;

/** Keeps a watcher with a reserved ID open while the backup is far behind. It selects no events. */
export class LagSignal {
  readonly #channel: Channel;
  #stream: ClientStream | undefined;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** A watch that has ended is opened again by the next call. */
  update(isBehind: boolean): void {
    if (!isBehind) this.close();
    else this.#stream ??= this.#open();
  }

  close(): void {
    this.#stream?.cancel();
    this.#stream = undefined;
  }

  #open(): ClientStream {
    const onEnd = (): void => {
      if (this.#stream === stream) this.close();
    };
    const onMessage = (message: Uint8Array): void => {
      const response = decodeWatchHead(message);
      if (response instanceof Malformed || response.canceled) onEnd();
    };
    const stream: ClientStream = this.#channel.stream(
      "/etcdserverpb.Watch/Watch",
      { onMessage, onEnd },
      { followsLeader: true },
    );

    const create = {
      key: Uint8Array.of(0),
      rangeEnd: emptyBytes,
      startRevision: 0,
      progressNotify: false,
      filters: [WatchFilter.noPut, WatchFilter.noDelete],
      prevKv: false,
      watchId: laggingBackupWatchId,
      fragment: false,
    };
    stream.send(encodeWatchRequest(new Writer(), { kind: "create", create }));
    return stream;
  }
}
