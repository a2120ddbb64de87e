// When a server returns freed memory, and that glibc then gives it to the system.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MessageChannel } from "node:worker_threads";
import { anonymousBytes } from "../../../src/base/anonymousBytes.ts";
import { keepFreedMemory, loadAllocatorTrim } from "../../../src/base/memory/allocator.ts";
import {
  checksPerTrim,
  grownBytesMin,
  idleCoresMax,
  MemoryPressure,
  type ProcessSample,
  TrimSchedule,
} from "../../../src/launch/serve/freedMemory.ts";

/** The numbers of the checks that trim, from 1, in a process that started with no memory. */
function trimsOf(checks: number, sampleAt: (check: number) => ProcessSample): number[] {
  const schedule = new TrimSchedule(0);
  return Array.from({ length: checks }, (_, i) => i + 1).filter((check) =>
    schedule.isDue(sampleAt(check)),
  );
}

test("a process trims shortly after a load, and regularly during a light one", () => {
  const trims = trimsOf(25, (check) => ({
    anonymousBytes: grownBytesMin,
    cores: check <= 10 ? 1 : idleCoresMax,
  }));

  assert.deepEqual(trims, [14, 18, 22]);
});

test("a load that uses little CPU is recognized by its growth", () => {
  const trims = trimsOf(20, (check) => ({
    anonymousBytes: Math.min(check, 10) * grownBytesMin,
    cores: 0,
  }));

  assert.deepEqual(trims, [14, 18]);
});

test("a process trims once if a collection has hidden its growth", () => {
  const trims = trimsOf(25, (check) => ({
    anonymousBytes: check <= 10 ? grownBytesMin : grownBytesMin / 2,
    cores: check <= 10 ? 1 : 0,
  }));

  assert.deepEqual(trims, [14]);
});

test("a process that stays busy trims rarely", () => {
  const trims = trimsOf(100, () => ({ anonymousBytes: grownBytesMin, cores: 1 }));
  assert.deepEqual(trims, [checksPerTrim.busy]);
});

test("a process that has hardly grown never trims", () => {
  const trims = trimsOf(100, () => ({ anonymousBytes: grownBytesMin - 1, cores: 0 }));
  assert.deepEqual(trims, []);
});

test("near its limit, a process trims whenever it has grown again", () => {
  const pressure = new MemoryPressure(256 << 20);
  const trims = [100, 190, 200, 201, 202, 210, 170, 195].filter((mib) => pressure.isDue(mib << 20));
  assert.deepEqual(trims, [200, 210, 195]);
});

test("a process checks its memory more often the closer it is to its limit", () => {
  const pressure = new MemoryPressure(256 << 20);

  const intervals = [100, 200, 201, 170].map((mib) => {
    pressure.isDue(mib << 20);
    return pressure.nextCheckMs;
  });

  assert.deepEqual(intervals, [736, 40, 40, 176]);
});

const hasGlibc =
  process.platform === "linux" &&
  JSON.stringify(process.report.getReport()).includes("glibcVersionRuntime");

test("a trim returns the free memory between buffers, and leaves those intact", {
  skip: !hasGlibc && "needs glibc",
}, async () => {
  keepFreedMemory();
  const { port1, port2 } = new MessageChannel();
  port2.close();
  await new Promise((resolve) => port1.once("close", resolve).ref());
  const trim = loadAllocatorTrim();

  const buffers = Array.from({ length: 128 }, (_, i) => Buffer.alloc(1 << 20, i + 1));
  const freed = buffers.filter((_, i) => i % 2 === 0).map(({ buffer }) => buffer);
  // A closed port frees them at once.
  port1.postMessage(freed, freed);
  const before = anonymousBytes();

  await trim();

  assert.ok(anonymousBytes() < before - (32 << 20), `${anonymousBytes()} of ${before} bytes`);
  for (let i = 1; i < buffers.length; i += 2) {
    assert.ok(buffers[i]?.equals(Buffer.alloc(1 << 20, i + 1)));
  }
});

test("after a trim near the limit, freed buffers return to the system without another trim", {
  skip: !hasGlibc && "needs glibc",
}, async () => {
  const { port1, port2 } = new MessageChannel();
  port2.close();
  await new Promise((resolve) => port1.once("close", resolve).ref());
  await loadAllocatorTrim()(true);

  // The first ones may fill the gaps of earlier tests.
  const buffers = Array.from({ length: 128 }, () => Buffer.alloc(2 << 20, 1));
  const freed = buffers.filter((_, i) => i % 2 === 0).map(({ buffer }) => buffer);
  const before = anonymousBytes();

  port1.postMessage(freed, freed);

  assert.ok(anonymousBytes() < before - (32 << 20), `${anonymousBytes()} of ${before} bytes`);
});
