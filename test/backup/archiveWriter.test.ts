// What a writer does when the destination changes under it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import {
  findArchive,
  manifestNumbers,
  openArchive,
  refreshArchive,
} from "../../src/backup/archive.ts";
import { ArchiveWriter, Superseded } from "../../src/backup/archiveWriter.ts";
import { systemRuntime } from "../../src/backup/clocks.ts";
import type { Destination } from "../../src/backup/destination/destination.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { withMethods } from "../../src/backup/destination/plain.ts";
import { manifestName, snapshotName } from "../../src/backup/format.ts";
import { withNewPeriod } from "../../src/backup/periods.ts";
import { Timeline } from "../../src/backup/timeline.ts";

const newDestination = (): Promise<Destination> => openDestination(tempDir(), { write: true });

async function newWriter(destination: Destination): Promise<ArchiveWriter> {
  const archive = await findArchive(destination);
  const timeline = new Timeline(systemRuntime(), archive?.manifest);
  const options = { timeline, idleIntervalMs: 1_000, onRemovalError: assert.fail };
  return new ArchiveWriter(destination, archive, options);
}

async function startWriter(destination: Destination): Promise<ArchiveWriter> {
  const writer = await newWriter(destination);
  await writer.commit([]);
  return writer;
}

test("a writer that was suspended until its next number is free again is superseded", async () => {
  const real = await newDestination();
  let suspension: (() => Promise<void>) | undefined;
  const create: Destination["create"] = async (name, content) => {
    await suspension?.();
    return await real.create(name, content);
  };
  const writer = await startWriter(withMethods(real, { create }));

  suspension = async () => {
    const successor = await startWriter(real);
    while ((await manifestNumbers(real)).includes(2)) await successor.commit([]);
  };

  await assert.rejects(writer.commit([]), Superseded);
  assert.notEqual((await openArchive(real)).manifest.writerId, writer.manifest.writerId);
});

test("a writer removes its manifest from a backup that was mounted directly before it", async () => {
  const own = await newDestination();
  const mounted = await newDestination();
  await startWriter(mounted);
  let current = own;
  let mounts = false;
  const writer = await startWriter({
    location: own.location,
    has: (name) => current.has(name),
    list: (prefix) => current.list(prefix),
    read: (name) => current.read(name),
    remove: (name) => current.remove(name),
    create: (name, content) => {
      if (mounts) current = mounted;
      return current.create(name, content);
    },
  });

  // The other backup has a number that this writer no longer has.
  const other = await startWriter(mounted);
  while ((await manifestNumbers(own)).includes(2) || (await manifestNumbers(own)).length < 2) {
    await writer.commit([]);
  }

  mounts = true;
  await assert.rejects(writer.commit([]), Superseded);
  assert.equal((await openArchive(mounted)).manifest.writerId, other.manifest.writerId);
});

test("a writer whose manifests were deleted continues, unless it finds another's snapshot", async () => {
  const destination = await newDestination();
  const writer = await startWriter(destination);

  await destination.remove(manifestName(1));
  await writer.commit([]);
  assert.equal(writer.hasLostFiles, true);

  await destination.remove(manifestName(2));
  await destination.create(snapshotName(1, 1, 1), []);
  await assert.rejects(writer.commit([]), Superseded);
  assert.deepEqual(await manifestNumbers(destination), []);
});

test("a writer does not continue after a newer manifest that it cannot read", async () => {
  const destination = await newDestination();
  const writer = await startWriter(destination);

  await destination.create(manifestName(2), [Buffer.from("damaged")]);
  await assert.rejects(writer.commit([]), Superseded);
  assert.deepEqual(await manifestNumbers(destination), [2, 1]);
});

test("a repeated request that finds its own manifest continues with the next number", async () => {
  const real = await newDestination();
  const create: Destination["create"] = async (name, content) =>
    (await real.create(name, content)) && name !== manifestName(2);
  await (await startWriter(withMethods(real, { create }))).commit([]);
  assert.deepEqual(await manifestNumbers(real), [3, 2, 1]);
});

test("a writer does not continue another backup whose manifest has the same number", async () => {
  const destination = await newDestination();
  const writer = await startWriter(destination);

  await destination.remove(manifestName(1));
  await startWriter(destination);

  await assert.rejects(writer.commit([]), Superseded);
  assert.deepEqual(await manifestNumbers(destination), [1]);
});

test("a writer that has stored nothing removes no manifest because of a foreign one", async () => {
  const real = await newDestination();
  const foreign = await newDestination();
  await startWriter(foreign);
  await (await startWriter(real)).commit([]);
  await real.remove(manifestName(1));

  const writer = await newWriter(withMethods(real, { create: () => assert.fail("full") }));
  await assert.rejects(writer.commit([]), /full/);

  await real.create(manifestName(1), foreign.read(manifestName(1)));
  await assert.rejects(writer.commit([]));
  assert.deepEqual(await manifestNumbers(real), [2, 1]);
});

/** Stores a manifest as the flush of an idle cluster does. */
async function flush(writer: ArchiveWriter, times = 1): Promise<void> {
  const content = { end: writer.period.end } as Parameters<ArchiveWriter["append"]>[0];
  for (let count = 0; count < times; count++) await writer.append(content, (periods) => periods);
}

async function startFlushing(destination: Destination, flushes: number): Promise<ArchiveWriter> {
  const writer = await newWriter(destination);
  if (writer.manifest.periods.length === 0) {
    const head = { clusterId: "1", historyId: undefined, revision: 1, receivedMs: 1, sentMs: 1 };
    await writer.commit(withNewPeriod([], { head, gap: undefined, reclaim: undefined }));
  }
  await flush(writer, flushes);
  return writer;
}

test("neither a flush nor a process that follows it lists the destination", async (t) => {
  const destination = await newDestination();
  const writer = await startFlushing(destination, 2);
  let followed = await openArchive(destination);
  const list = t.mock.method(destination, "list");

  for (const flushes of [1, 2, 0, 1, 1]) {
    await flush(writer, flushes);
    followed = (await refreshArchive(followed)) ?? assert.fail();
    assert.equal(followed.manifest.writer?.timeMs, writer.manifest.writer?.timeMs);
  }

  assert.equal(list.mock.callCount(), 0);
  assert.equal(followed.manifestNumber, 8);
  assert.deepEqual(await manifestNumbers(destination), [8, 7, 6, 1]);
});

test("a flush notices a successor, however many manifests either of them has stored", async () => {
  for (const own of [0, 1, 2]) {
    for (const others of [1, 2, 3, 4, 5]) {
      const destination = await newDestination();
      const writer = await startFlushing(destination, own);
      const followed = await openArchive(destination);
      const successor = await startFlushing(destination, others);

      await assert.rejects(flush(writer), Superseded, `${own} and ${others} flushes`);
      const refreshed = await refreshArchive(followed);
      assert.equal(refreshed?.manifestNumber, 1 + own + others);
      await flush(successor);
    }
  }
});

test("a flush that took a free number after a suspension is the writer's last", async () => {
  for (const own of [0, 1, 2]) {
    const real = await newDestination();
    let suspension: (() => Promise<unknown>) | undefined;
    const create: Destination["create"] = async (name, content) => {
      await suspension?.();
      return await real.create(name, content);
    };
    const writer = await startFlushing(withMethods(real, { create }), own);

    suspension = () => startFlushing(real, 5);
    await flush(writer);
    suspension = undefined;

    await assert.rejects(flush(writer), Superseded, `${own} flushes`);
  }
});

test("a flush notices a volume whose backup has the same manifest numbers", async () => {
  const own = await newDestination();
  const mounted = await newDestination();
  await startFlushing(mounted, 3);
  const volume = withMethods(own, {});
  const writer = await startFlushing(volume, 3);

  Object.assign(volume, withMethods(mounted, {}));
  await assert.rejects(flush(writer), Superseded);
  assert.deepEqual(await manifestNumbers(mounted), [4, 3, 2, 1]);
});
