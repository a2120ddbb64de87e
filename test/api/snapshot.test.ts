// Snapshot streams: the messages that the client receives, and the member's notifications.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import type { StreamCall } from "../../src/api/call.ts";
import { SnapshotCall } from "../../src/api/snapshot.ts";
import { type EtcdError, errStopped } from "../../src/base/errors.ts";
import type {
  DownloadRequests,
  DownloadSink,
} from "../../src/member/snapshots/downloadRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { sendToStream } from "../support/lentMessages.ts";
import { decodeMessage } from "../support/messages.ts";

class FakeCall implements StreamCall {
  readonly messages: Record<string, unknown>[] = [];
  readonly cancelled = false;
  readonly backlogBytes = 0;
  isFull = false;
  ending: EtcdError | "ok" | undefined;

  metadata(): undefined {}

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    this.messages.push(decodeMessage("SnapshotResponse", Buffer.from(message)));
    return !this.isFull;
  }

  end(): void {
    this.ending = "ok";
  }

  fail(error: EtcdError): void {
    this.ending = error;
  }
}

/** Its file is the test's to give. */
class FakeSnapshots implements DownloadRequests {
  readonly received: string[] = [];
  sink: DownloadSink | undefined;

  get isAsked(): boolean {
    return this.sink !== undefined;
  }

  open(sink: DownloadSink) {
    this.sink = sink;
    return {
      resume: () => void this.received.push("resume"),
      cancel: () => void this.received.push("cancel"),
    };
  }
}

function opened() {
  const call = new FakeCall();
  const snapshots = new FakeSnapshots();
  const handler = new SnapshotCall(snapshots, call, new Writer());
  assert.ok(!snapshots.isAsked, "nothing happens before the request");

  sendToStream(handler, Buffer.alloc(0));
  sendToStream(handler, Buffer.alloc(0));
  assert.ok(snapshots.sink);
  return { call, snapshots, handler, sink: snapshots.sink };
}

test("each snapshot message has the remaining byte count, and the last one has the checksum", () => {
  const { call, sink, handler } = opened();

  handler.onHalfClose();
  sink.onBegin(5);
  assert.equal(sink.onBytes(Buffer.from("abc")), true);
  call.isFull = true;
  assert.equal(sink.onBytes(Buffer.from("de")), false);
  sink.onEnd();

  const reported = call.messages.map(({ header, remaining_bytes, blob }) => {
    assert.equal(header ?? null, null);
    return {
      remainingBytes: Number(remaining_bytes ?? 0),
      blob: Buffer.from(blob as Uint8Array).toString("hex"),
    };
  });
  assert.deepEqual(reported, [
    { remainingBytes: 2, blob: Buffer.from("abc").toString("hex") },
    { remainingBytes: 0, blob: Buffer.from("de").toString("hex") },
    { remainingBytes: 0, blob: createHash("sha256").update("abcde").digest("hex") },
  ]);
  assert.equal(call.ending, "ok");
});

test("a snapshot stream notifies the member when it drains or is cancelled", () => {
  const { snapshots, handler } = opened();
  handler.onDrain();
  handler.onCancel();
  assert.deepEqual(snapshots.received, ["resume", "cancel"]);
});

test("a snapshot call fails if the request is malformed or the member rejects it", () => {
  const rejected = opened();
  rejected.sink.onRejected(errStopped);
  assert.equal(rejected.call.ending, errStopped);

  const call = new FakeCall();
  const snapshots = new FakeSnapshots();
  sendToStream(new SnapshotCall(snapshots, call, new Writer()), Buffer.of(0x0a));
  assert.ok(!snapshots.isAsked);
  assert.ok(call.ending instanceof Error);
});
