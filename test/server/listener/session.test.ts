// Long responses of a client that talks in batches: as fast as it takes them, and no more than it
// may have.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  BatchWriter,
  type ResponseVisitor,
  readResponses,
} from "../../../src/protocol/batch/callBatch.ts";
import { BatchServer } from "../../../src/server/listener/batchServer.ts";
import { defaultSessionLimits } from "../../../src/server/listener/session.ts";
import { postedBytesMax, type SessionPort } from "../../../src/server/listener/sessionPort.ts";

const path = "/etcdserverpb.KV/Range";
const parts = Array.from({ length: 10 }, (_, i) => new Uint8Array(50_000).fill(i + 1));
const bytesAll = 500_000;

/** A client whose port takes what the test lets it; every call is answered with `parts`. */
function opened(responseBytesMax = defaultSessionLimits.responseBytesMax) {
  const received: string[] = [];
  const chunks: Uint8Array[] = [];
  const hear = (line: string, bytes: Uint8Array): void => {
    received.push(line);
    chunks.push(bytes);
  };
  const visitor: ResponseVisitor = {
    onPart: (id, bytes) => hear(`part of ${id}`, bytes),
    onResponse: (id, bytes) => hear(`end of ${id}`, bytes),
    onFailure: (id, { code }) => void received.push(`${id} failed: ${code}`),
    onLeader: () => {},
    onMessage: () => {},
    onEnd: () => {},
  };

  let deliver = (_batch: Uint8Array): void => {};
  const port = {
    backlogBytes: 0,
    hasSpace: (): void => {},
    listen: (onBatch: (batch: Uint8Array) => void) => {
      deliver = onBatch;
    },
    onClose: () => {},
    onCapacity: (hasSpace: () => void) => {
      port.hasSpace = hasSpace;
    },
    post: (batch: Uint8Array) => void assert.ok(readResponses(batch, visitor)),
    close: () => {},
  } satisfies SessionPort & { hasSpace: () => void };

  const listener = new BatchServer({
    requestFlush: () => setImmediate(() => listener.flush()),
    onInternalError: (error) => assert.fail(`${error}`),
    limits: { responseBytesMax },
  });
  listener.attach(port);
  listener.serve({
    unary: new Map([[path, (call) => call.respondInParts(parts)]]),
    stream: new Map(),
  });

  const writer = new BatchWriter();
  writer.define(0, path);
  const ask = (...ids: readonly number[]): void => {
    for (const id of ids) writer.call({ id, method: 0, timeoutMs: 1e6 }, new Uint8Array(0));
    deliver(writer.finish());
  };
  const cancel = (id: number): void => {
    writer.cancel(id);
    deliver(writer.finish());
  };
  return { received, chunks, port, ask, cancel };
}

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise(setImmediate);
}

test("the parts of two responses are interleaved, one per turn", async () => {
  const { received, chunks, ask } = opened();

  ask(1, 2);
  await turns(6);
  assert.ok(received.length < 8, `${received.length} parts in 6 turns`);

  await turns(40);
  const each = (id: number): string[] => [...Array(9).fill(`part of ${id}`), `end of ${id}`];
  assert.deepEqual(
    received,
    each(1).flatMap((line, i) => [line, each(2)[i]]),
  );
  const first = chunks.filter((_, i) => i % 2 === 0);
  assert.equal(Buffer.compare(Buffer.concat(first), Buffer.concat(parts)), 0);
});

test("a session stops sending until a stalled client has buffer space", async () => {
  const { received, port, ask } = opened();

  port.backlogBytes = postedBytesMax + 1;
  ask(1);
  await turns(20);
  assert.deepEqual(received, []);

  port.backlogBytes = 0;
  port.hasSpace();
  await turns(3);
  port.backlogBytes = postedBytesMax + 1;
  await turns(20);
  const { length } = received;
  assert.ok(length > 0 && length < 6, `${length} parts`);

  port.backlogBytes = 0;
  port.hasSpace();
  await turns(40);
  assert.equal(received.at(-1), "end of 1");
});

test("queued responses count towards the backlog, and cancelled ones do not", async () => {
  const { received, ask, cancel } = opened(bytesAll + 1_000);

  ask(1, 2, 3);
  cancel(1);
  ask(4);
  await turns(60);

  const ends = received.filter((line) => !line.startsWith("part"));
  assert.deepEqual(ends, ["3 failed: 8", "end of 2", "end of 4"]);
  assert.ok(received.filter((line) => line === "part of 1").length === 0);
});

test("a client that grants more than the maximum stream credit is disconnected", () => {
  const { creditBytesMax } = defaultSessionLimits;

  for (const { creditBytes, isKept } of [
    { creditBytes: creditBytesMax, isKept: true },
    { creditBytes: creditBytesMax + 1, isKept: false },
  ]) {
    let deliver = (_batch: Uint8Array): void => {};
    let isClosed = false;
    const listener = new BatchServer({
      requestFlush: () => {},
      onInternalError: (error) => assert.fail(`${error}`),
    });
    listener.attach({
      backlogBytes: 0,
      listen: (onBatch) => {
        deliver = onBatch;
      },
      onClose: () => {},
      onCapacity: () => {},
      post: () => {},
      close: () => {
        isClosed = true;
      },
    });
    const nothing = { onMessage() {}, onHalfClose() {}, onDrain() {}, onCancel() {} };
    listener.serve({ unary: new Map(), stream: new Map([["/watch", () => nothing]]) });

    const writer = new BatchWriter();
    writer.define(0, "/watch");
    writer.open({ id: 1, method: 0, creditBytes, flags: 0 });
    deliver(writer.finish());

    assert.equal(!isClosed, isKept, `${creditBytes} bytes`);
  }
});
