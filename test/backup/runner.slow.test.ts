// The backup runner with a destination that fails, and with a watch that ends within a transaction.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import fs from "node:fs/promises";
import { test } from "node:test";
import { type Destination, DestinationError } from "../../src/backup/destination/destination.ts";
import { withMethods } from "../../src/backup/destination/plain.ts";
import { decodeEventChange } from "../../src/backup/events.ts";
import { type EtcdError, errNoLeader, errResponseTooLarge } from "../../src/base/errors.ts";
import type { Channel, StreamReader } from "../../src/client/connection/channel.ts";
import { Reader } from "../../src/protocol/proto/reader.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { type Client, Cluster, op } from "../../src/quorlet.ts";
import { retryTransient } from "../support/turns.ts";
import { servedKeys, TestBackup } from "./support.ts";
import { type RunnerChanges, startRunner, withChannelMethods } from "./testRunner.ts";

/** Replaces the reader of each watch. */
const withWatchReader =
  (replace: (reader: StreamReader) => StreamReader) =>
  (real: Channel): Channel =>
    withChannelMethods(real, {
      stream: (path, reader, options) =>
        real.stream(path, path.endsWith("/Watch") ? replace(reader) : reader, options),
    });

async function startWithCluster(changes: RunnerChanges) {
  const cluster = await Cluster.start({ members: 1 });
  const backup = new TestBackup();
  const settings = {
    flushIntervalMs: 10,
    idleIntervalMs: 10,
    snapshotIntervalMs: 200,
    ...changes.settings,
  };
  const { runner, stop, logged } = await startRunner(backup, cluster.endpoints, {
    ...changes,
    settings,
  });

  const dispose = (): Promise<void> => stop().finally(() => cluster.close());
  await backup.caughtUp();
  return { client: cluster.client(), backup, runner, logged, [Symbol.asyncDispose]: dispose };
}

function eventsOf(response: Uint8Array): Uint8Array[] {
  const reader = new Reader(response);
  const events: Uint8Array[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x5a) events.push(reader.bytes());
    else reader.skip(tag, 0);
  }
  return events;
}

test("a transaction in several fragments is stored whole, also if the stream ends within it", async () => {
  let endStream: (() => void) | undefined;
  let interrupts = true;
  const channel = withWatchReader((reader) => ({
    ...reader,
    onMessage: (message) => {
      const events = eventsOf(message);
      if (events.length === 0) reader.onMessage(message);
      for (const [index, event] of events.entries()) {
        const writer = new Writer();
        writer.bytes(0x5a, event);
        writer.bool(0x38, index < events.length - 1);
        reader.onMessage(writer.finish());
        if (!interrupts) continue;
        interrupts = false;
        endStream = () => reader.onEnd(errNoLeader);
        return;
      }
    },
  }));
  await using running = await startWithCluster({ channel });
  const { client, backup } = running;

  await client.txn().then(op.put("a", "1"), op.put("b", "2"), op.put("c", "3")).commit();
  await retryTransient(() => assert.ok(endStream), "the first fragment arrived");
  assert.equal((await backup.periods())[0]?.end.revision, 1);

  endStream?.();
  assert.equal((await backup.caughtUp()).number, 1);
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
  assert.equal(readdirSync(backup.directory).filter((name) => /^segment/.test(name)).length, 1);
});

test("after a watch message is too large, the watch continues with fragments", async () => {
  const sendBytesMax = 2 << 20;
  let rejections = 0;
  const channel = withWatchReader((reader) => ({
    ...reader,
    onMessage: (message) => {
      if (message.length <= sendBytesMax + 100) return reader.onMessage(message);
      rejections++;
      reader.onEnd(errResponseTooLarge(message.length, sendBytesMax));
    },
  }));
  await using running = await startWithCluster({ channel });
  const { client, backup } = running;

  for (let i = 0; i < 30; i++) await client.put(`long/${i}`.padEnd(100_000), "");
  await client.put("kept", "");
  await client.delete({ prefix: "long/" });

  assert.equal((await backup.caughtUp()).number, 1);
  assert.equal(rejections, 1);
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
});

/** Ends each watch at a message with several deletions, as long as `error` returns one. */
const failingAtDeletion = (error: () => EtcdError | undefined) =>
  withWatchReader((reader) => ({
    ...reader,
    onMessage: (message) => {
      const isLong =
        eventsOf(message).filter((event) => decodeEventChange(event).isDelete).length > 1;
      const failure = isLong ? error() : undefined;
      if (failure === undefined) reader.onMessage(message);
      else reader.onEnd(failure);
    },
  }));

async function deleteTwoKeys(client: Client): Promise<void> {
  await client.txn().then(op.put("k/1", ""), op.put("k/2", ""), op.put("kept", "")).commit();
  await client.delete({ prefix: "k/" });
}

test("a revision that is too large even for fragments is a gap, after which the backup continues", async () => {
  const channel = failingAtDeletion(() => errResponseTooLarge(2, 1));
  await using running = await startWithCluster({ channel });
  const { client, backup, runner } = running;

  await deleteTwoKeys(client);
  assert.match((await backup.caughtUp()).gapReason, /^revision \d+ cannot be received/);

  await client.put("later", "");
  assert.equal((await backup.caughtUp()).number, runner.status.gaps + 1);
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
});

test("a watch that fails again and again at one revision is counted and logged", async () => {
  let error: EtcdError | undefined = errNoLeader;
  await using running = await startWithCluster({ channel: failingAtDeletion(() => error) });
  const { client, backup, runner, logged } = running;

  await deleteTwoKeys(client);
  await logged(/a request to the cluster failed/);
  assert.ok(runner.status.failures > 0);

  error = undefined;
  assert.equal((await backup.caughtUp()).number, 1);
});

test("a watch message that is larger than a segment is stored in several segments", async () => {
  const revisions = 36;
  const held: Uint8Array[] = [];
  const channel = withWatchReader((reader) => ({
    ...reader,
    onMessage: (message) => {
      // Concatenated protobuf messages are one message with all of their events.
      if (eventsOf(message).length === 0) return reader.onMessage(message);
      held.push(message.slice());
      const all = held.flatMap(eventsOf).length === revisions;
      if (all) reader.onMessage(new Uint8Array(Buffer.concat(held)));
    },
  }));
  await using running = await startWithCluster({
    channel,
    settings: { snapshotIntervalMs: 3_600_000 },
  });
  const { client, backup } = running;

  for (let i = 0; i < revisions; i++) await client.put(`key${i}`, `${i}`.padEnd(1 << 20));

  assert.ok((await backup.caughtUp()).end.segment >= 3);
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
});

test("a snapshot is restorable if a segment is stored while its scratch file is opened", async (t) => {
  await using running = await startWithCluster({});
  const { client, backup } = running;
  const { open } = fs;
  const mocked = t.mock.method(fs, "open", async (...call: Parameters<typeof open>) => {
    if (`${call[0]}`.includes(".quorlet-backup-")) {
      mocked.mock.restore();
      await client.put("key", "before the snapshot");
      await backup.caughtUp();
    }
    return await open(...call);
  });

  await backup.until(
    "a snapshot has the write",
    ({ snapshots }) => snapshots.at(-1)?.revision === 2,
  );

  await client.put("key", "after the snapshot");
  const { snapshots } = await backup.caughtUp();

  assert.equal(snapshots.find(({ revision }) => revision === 2)?.nextSegment, 2);
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
});

test("retention removes expired files from a full destination, and the backup continues", async () => {
  let filesMax = Number.POSITIVE_INFINITY;
  let rejections = 0;
  const destination = (real: Destination): Destination =>
    withMethods(real, {
      create: async (name, content) => {
        if (name.startsWith("segment") && filesMax === 0) filesMax = (await real.list()).length;
        if (filesMax === 0 || (await real.list()).length < filesMax) {
          return real.create(name, content);
        }
        rejections++;
        throw new DestinationError("unavailable", "no space left on device");
      },
    });
  await using running = await startWithCluster({ destination, settings: { keepMs: 5_000 } });
  const { client, backup } = running;
  await backup.until("there are several snapshots", ({ snapshots }) => snapshots.length > 3);

  filesMax = 0;
  await client.put("key", "value");
  await backup.until("the write is stored", ({ end }) => end.revision === 2);
  assert.ok(rejections > 0);

  filesMax = Number.POSITIVE_INFINITY;
});

test("failed and unacknowledged writes to the destination leave a valid backup without gaps", async () => {
  let calls = 0;
  let isFailing = false;
  const destination = (real: Destination): Destination => ({
    location: real.location,
    read: (name) => real.read(name),
    has: (name) => real.has(name),
    list: (prefix) => real.list(prefix),
    remove: (name) => real.remove(name),
    create: async (name, content) => {
      const fault = isFailing ? ++calls % 7 : 0;
      if (fault === 1) throw new DestinationError("unavailable", "the request was lost");
      const isCreated = await real.create(name, content);
      if (fault === 3) throw new DestinationError("unavailable", "the response was lost");
      return fault === 5 ? false : isCreated;
    },
  });
  await using running = await startWithCluster({ destination });
  const { client, backup, runner } = running;

  isFailing = true;
  await retryTransient(async () => {
    await client.put(`key${calls % 5}`, `${calls}`);
    assert.ok(calls > 80);
  }, "many writes to the destination failed");
  isFailing = false;

  const { number, end } = await backup.caughtUp();
  assert.deepEqual(
    { number, gaps: runner.status.gaps, state: runner.status.state },
    { number: 1, gaps: 0, state: "active" },
  );
  assert.ok(runner.status.failures > 0);

  for (let revision = end.revision; revision > 0; revision -= 7) {
    const keys = await backup.restoredKeys(`--to-revision=${revision}`);
    assert.deepEqual(keys, await servedKeys(client, revision));
  }
  assert.equal((await backup.command("verify")).code, 0);
});
