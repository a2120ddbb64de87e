// A backup runner in the test's process, whose connection, destination and clocks can be replaced.
import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { type Runtime, systemRuntime } from "../../src/backup/clocks.ts";
import type { Destination } from "../../src/backup/destination/destination.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import type { BackupSettings } from "../../src/backup/recording.ts";
import { type BackupOptions, BackupRunner, type BackupStatus } from "../../src/backup/runner.ts";
import { openChannel } from "../../src/client/connect.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import { parsed } from "../../src/client/kv/results.ts";
import { encodeHeaderIds } from "../../src/protocol/proto/encodeResponses.ts";
import { historyIdPath, historyIdResponse } from "../../src/protocol/proto/historyCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { retryTransient } from "../support/turns.ts";
import type { TestBackup } from "./support.ts";

const pollIntervalMs = 25;

export interface RunnerChanges
  extends Pick<BackupOptions, "runtime" | "bundleSource" | "newClusterId"> {
  readonly channel?: (real: Channel) => Channel;
  readonly destination?: (real: Destination) => Destination;
  readonly settings?: Partial<BackupSettings>;
}

export async function startRunner(
  backup: TestBackup,
  endpoints: readonly string[],
  changes: RunnerChanges = {},
) {
  const channel = openChannel(endpoints, {}, "test");
  const destination = await openDestination(backup.directory, { write: true });
  const lines: string[] = [];
  const write = (message: string): void => void lines.push(message);
  const runner = new BackupRunner({
    ...changes,
    channel: changes.channel?.(channel) ?? channel,
    destination: changes.destination?.(destination) ?? destination,
    settings: {
      flushIntervalMs: 50,
      idleIntervalMs: 50,
      snapshotIntervalMs: 3_600_000,
      keepMs: 0,
      keepSnapshots: 0,
      scratchDirectory: tmpdir(),
      ...changes.settings,
    },
    log: { debug: write, info: write, warn: write, error: write },
  });
  const stop = new AbortController();
  /** The error with which the runner ended, if any. */
  const ended = runner.run(stop.signal).catch((error: Error) => {
    write(error.message);
    return error;
  });
  const end = async (): Promise<unknown> => {
    stop.abort();
    return await ended.finally(() => channel.close());
  };
  const until = (what: string, holds: (status: BackupStatus) => boolean): Promise<void> =>
    retryTransient(async () => {
      await sleep(pollIntervalMs);
      assert.ok(holds(runner.status), `the log is ${JSON.stringify(lines)}`);
    }, what);
  return {
    runner,
    ended,
    until,
    logged: (pattern: RegExp) => until(`${pattern} was logged`, () => pattern.test(`${lines}`)),
    stop: async () => assert.ifError(await end()),
    [Symbol.asyncDispose]: async () => void (await end()),
  };
}

export const withChannelMethods = (real: Channel, methods: Partial<Channel>): Channel => ({
  closed: false,
  close: () => real.close(),
  unary: (...call) => real.unary(...call),
  stream: (...call) => real.stream(...call),
  ...methods,
});

/** Makes a cluster report the ID 1, or the given IDs. An empty history ID is an unknown one. */
export const withIds =
  (ids: () => { readonly clusterId?: bigint; readonly historyId?: string } = () => ({})) =>
  (real: Channel): Channel =>
    withChannelMethods(real, {
      unary: async (path, ...rest) => {
        const response = await real.unary(path, ...rest);
        if (path !== historyIdPath) return response;
        const own = parsed(historyIdResponse.decode(response));
        const { clusterId = 1n, historyId = own.historyId } = ids();
        const header = {
          ids: encodeHeaderIds(clusterId, 1n),
          revision: own.header.revision,
          raftTerm: 1,
        };
        return historyIdResponse.encode(new Writer(), header, { ...own, historyId });
      },
    });

export const withoutHistoryId = withIds(() => ({ historyId: "" }));

/** A host that shares nothing with any other. */
export const otherHost = (shiftMs: () => number = () => 0): Runtime => ({
  ...systemRuntime(),
  wallMs: () => Date.now() + shiftMs(),
  uptimeMs: () => performance.now(),
  scope: "",
  host: "another host",
});
