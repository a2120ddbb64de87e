// Watches and background work on rows that are not in memory: they wait for fetches, and get the
// same results.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import type { MemberService } from "../../../src/member/service.ts";
import { keyRange } from "../../../src/state/mvcc/queries/rangeQuery.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { ReadTask } from "../../../src/state/read/readTask.ts";
import { type LocalServer, message } from "../localServer.ts";
import { Disk, filledServer, keyCount } from "./coldDisk.ts";

type Work = (service: MemberService, done: (result: unknown) => void, server: LocalServer) => void;

const onRejected = (error: Error): never => assert.fail(error);

interface WatchCase {
  readonly key: string;
  readonly rangeEnd?: string;
  /** The first revision, or 0 for the next one. */
  readonly start?: number;
  readonly eventCount: number;
  readonly write?: [method: string, request: Buffer];
}

/** Ends with the hash of so many events with their previous key-values. */
const watch =
  ({ key, rangeEnd = "", start = 0, eventCount, write }: WatchCase): Work =>
  (service, done, server) => {
    const hash = createHash("sha256");
    let received = 0;
    const stream = service.watches.open({
      onEvents: (_, { events }) => {
        for (const event of events) {
          hash.update(event);
          if (++received === eventCount) done(hash.digest("hex"));
        }
        return true;
      },
      onCompacted: () => assert.fail("compacted"),
      onProgress: () => true,
      onDenied: (_, error) => onRejected(error),
      onStopped: () => {},
    });

    const wants = { prevKv: true, noPut: false, noDelete: false, progress: false, fragment: false };
    stream.create({ key: utf8Bytes(key), rangeEnd: utf8Bytes(rangeEnd), start, wants, id: 0 });
    if (write !== undefined) server.call("a", `/etcdserverpb.KV/${write[0]}`, write[1]);
  };

const usage =
  (from: string, to: string): Work =>
  (service, done) => {
    const request = { prefix: from, separator: "/", depth: 1, limit: 5 };
    const ranges = [keyRange(utf8Bytes(from), utf8Bytes(to))];
    const task = new ReadTask(
      (store) =>
        store.read.usage({ ...request, serializable: true }, defaultReadBounds.step).run(ranges),
      () => undefined,
    );

    const scan = {
      isScan: true,
      hasMore: false,
      onRejected,
      onReady: (): void => {
        const report = service.state.step(task);
        scan.hasMore = report === undefined;
        if (report !== undefined) done(report);
      },
    };
    service.continueRead(scan);
  };

const download: Work = (service, done) => {
  const hash = createHash("sha256");
  service.downloads.open({
    onBegin: () => {},
    onBytes: (bytes) => hash.update(bytes) !== undefined,
    onEnd: () => done(hash.digest("hex")),
    onRejected,
  });
};

const put: [string, Buffer] = ["Put", message("key/7", "new")];
const allKeys = { key: "key/", rangeEnd: "key0" };

const works: Record<string, Work> = {
  "the event of a put": watch({ ...allKeys, eventCount: 1, write: put }),
  "the event of a put for a watcher of one key": watch({ key: "key/7", eventCount: 1, write: put }),
  "the events of a small deletion": watch({
    ...allKeys,
    eventCount: 11,
    write: ["DeleteRange", message("key/70", "key/71")],
  }),
  "the events of a large deletion": watch({
    ...allKeys,
    eventCount: keyCount,
    write: ["DeleteRange", message("key/", "key0")],
  }),
  "a watcher that reads the history": watch({ ...allKeys, start: 1, eventCount: keyCount }),
  "a watcher that uses the index": watch({
    key: "key/70",
    rangeEnd: "key/71",
    start: 1,
    eventCount: 11,
  }),
  "a hash": (service, onResult) => service.hashKv(0, { onResult, onRejected }),
  "a usage scan of all keys": usage("key/", "key0"),
  "a usage scan of a few keys": usage("key/70", "key/71"),
  "a download": download,
  "a defragmentation": (service, done) =>
    service.defragment({ onResult: () => done("done"), onRejected }),
};

async function resultOf(work: Work, disk: Disk, { isCold }: { isCold: boolean }): Promise<unknown> {
  // The rows fill several runs.
  const server = await filledServer(disk, 4_500);
  disk.isCold = isCold;
  let result: unknown;
  const done = (value: unknown): void => {
    result = value;
  };

  work(server.cluster.leader().service, done, server);
  if (isCold) {
    const other = server.call("b", "/etcdserverpb.KV/Range", message("other"));
    await server.settle();
    assert.deepEqual({ other: other.result, result }, { other: "ok", result: undefined });
  }

  await disk.finish(server, () => result !== undefined);
  return result ?? assert.fail("no result");
}

for (const [name, work] of Object.entries(works)) {
  test(`in a cold store, ${name} needs no blocking read and is the same`, async () => {
    const disk = new Disk();

    const cold = await resultOf(work, disk, { isCold: true });
    const warm = await resultOf(work, new Disk(), { isCold: false });

    assert.deepEqual(cold, warm);
    assert.equal(disk.blockingReads, 0);
  });
}
