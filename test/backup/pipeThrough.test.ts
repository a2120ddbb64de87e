// The errors of a transfer through a transform stream.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { createGzip } from "node:zlib";
import { pipeThrough } from "../../src/backup/pipeThrough.ts";

const failure = new Error("the cause");
const isFailure = (error: unknown): boolean => error === failure;

test("a consumer's error is reported, and the source is closed", async () => {
  let onClosed = (): void => {};
  const closed = new Promise<void>((resolve) => {
    onClosed = resolve;
  });
  async function* endless(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield randomBytes(1 << 16);
    } finally {
      onClosed();
    }
  }

  const transfer = pipeThrough(endless, createGzip(), async (chunks) => {
    for await (const _ of chunks) throw failure;
  });

  await assert.rejects(transfer, isFailure);
  await closed;
});

test("a source's error is reported", async () => {
  async function* failing(): AsyncGenerator<Uint8Array> {
    yield Buffer.alloc(1);
    throw failure;
  }

  const transfer = pipeThrough(failing, createGzip(), async (chunks) => {
    await buffer(chunks);
  });
  await assert.rejects(transfer, isFailure);
});
