// When a connection stops reading from its socket, and when it continues.
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { test } from "node:test";
import { Connection } from "../../../src/protocol/http2/connection.ts";
import {
  connectionPreface,
  ErrorCode,
  Flag,
  FrameType,
} from "../../../src/protocol/http2/frames.ts";
import {
  limitedStreamsMin,
  readMsPerTurnMax,
  streamsPerCheck,
} from "../../../src/protocol/http2/readShare.ts";
import { ManualTimers } from "./manualTimers.ts";
import { connectionHost } from "./memoryHost.ts";
import { frameBytes, grpcHeaders, u32 } from "./rawPeer.ts";

test("reading from a connection pauses until its blocked socket has drained", async () => {
  const taken: (() => void)[] = [];
  const socket = new Duplex({
    read() {},
    write: (_chunk, _encoding, done) => void taken.push(done),
  });
  const limits = { ...connectionHost().limits, outputBytesMax: 1000 };
  const connection = new Connection(socket, { ...connectionHost(), limits });
  connection.start(
    Buffer.concat([connectionPreface, frameBytes(FrameType.settings, 0, 0, u32(0).subarray(4))]),
  );
  connection.flush();

  const pings = (count: number): boolean => {
    const pinged = Array<Buffer>(count).fill(frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8)));
    return socket.emit("data", Buffer.concat(pinged));
  };

  pings(50);
  assert.equal(socket.isPaused(), false, "850 bytes wait");

  pings(10);
  assert.equal(socket.isPaused(), true, "1,020 bytes wait");

  taken.shift()?.();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(socket.isPaused(), false, "the socket took all it had");
  connection.destroy();
});

test("a connection with many open streams reads the rest of a burst in later turns", (t) => {
  const timers = new ManualTimers();
  const open = (): undefined => void timers.advance(readMsPerTurnMax);
  const host = connectionHost();
  const handler = { ...host.handler, route: () => ({ open }) };
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const connection = new Connection(socket, { ...host, handler, timers });
  connection.start(
    Buffer.concat([connectionPreface, frameBytes(FrameType.settings, 0, 0, Buffer.alloc(0))]),
  );

  const total = 1_000;
  const requests = Array.from({ length: total }, (_, i) =>
    frameBytes(FrameType.headers, Flag.endHeaders, 2 * i + 1, grpcHeaders("/test.T/Hang")),
  );

  // The second chunk starts within a frame, and arrives although the socket was paused.
  const burst = Buffer.concat(requests);
  const cut = burst.length - 1_001;
  for (const chunk of [burst.subarray(0, cut), burst.subarray(cut)]) socket.emit("data", chunk);
  burst.fill(0);

  for (
    let count = limitedStreamsMin - 1 + streamsPerCheck;
    count < total;
    count += streamsPerCheck
  ) {
    assert.equal(connection.streamCount, count);
    assert.equal(socket.isPaused(), true);
    connection.flush();
  }
  assert.equal(connection.streamCount, total);
  assert.equal(socket.isPaused(), false);

  connection.flush();
  let nowMs = timers.nowMs();
  t.mock.method(timers, "nowMs", () => (nowMs += readMsPerTurnMax));
  const resets = requests.map((_, i) =>
    frameBytes(FrameType.rstStream, 0, 2 * i + 1, u32(ErrorCode.cancel)),
  );
  socket.emit("data", Buffer.concat(resets));
  assert.equal(connection.streamCount, total - streamsPerCheck, "resets have the same limit");
  connection.destroy();
});
