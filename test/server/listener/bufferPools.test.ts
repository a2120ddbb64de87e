// A few bytes from Node's pool of buffers keep the whole pool alive. At a busy member, every
// connection, stream or waiting call would have another one, which no budget counts.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { joinBytes } from "../../../src/base/bytes.ts";
import { connectionPreface, Flag, FrameType, Setting } from "../../../src/protocol/http2/frames.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { LocalServer, message } from "../../api/localServer.ts";
import { frameBytes, grpcHeaders, grpcMessage, setting } from "../../protocol/http2/rawPeer.ts";

setFlagsFromString("--expose-gc");
const collectGarbage: () => void = runInNewContext("gc");

const clientCount = 40;

/** Fills the present pool, as the requests of other clients would, and returns it. */
function fillPool(): WeakRef<ArrayBufferLike> {
  const pool = Buffer.allocUnsafe(1).buffer;
  while (Buffer.allocUnsafe(1_024).buffer === pool);
  return new WeakRef(pool);
}

function callFrames(id: number, path: string, request: Uint8Array, flags = 0): Uint8Array {
  return joinBytes([
    frameBytes(FrameType.headers, Flag.endHeaders, id, grpcHeaders(path)),
    frameBytes(FrameType.data, flags, id, grpcMessage(request)),
  ]);
}

for (const [name, settings] of [
  ["that read", setting(Setting.headerTableSize, 0)],
  ["that do not read", setting(Setting.initialWindowSize, 0)],
] as const) {
  test(`the streams and waiting calls of clients ${name} keep no pool of buffers`, async (t) => {
    const server = new LocalServer();
    const member = server.cluster.leader();
    const methods = server.methods.get(member.id) ?? assert.fail();
    const listener = new Listener({ onInternalError: (error) => assert.fail(`${error}`) });
    const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
    listener.serve(methods);
    t.after(() => listener.close({ graceMs: 0 }));

    const watchRequest = Buffer.concat([Buffer.of(0x0a, 3), message("k")]);
    const bytes = joinBytes([
      connectionPreface,
      frameBytes(FrameType.settings, 0, 0, settings),
      callFrames(1, "/etcdserverpb.Watch/Watch", watchRequest),
      callFrames(3, "/etcdserverpb.Lease/LeaseKeepAlive", message(7)),
      callFrames(5, "/v3electionpb.Election/Observe", message("election")),
      callFrames(7, "/v3electionpb.Election/Campaign", message("election"), Flag.endStream),
      callFrames(9, "/v3lockpb.Lock/Lock", message("lock"), Flag.endStream),
    ]);

    const pools: WeakRef<ArrayBufferLike>[] = [];
    for (let client = 0; client < clientCount; client++) {
      const socket = connect(port, "127.0.0.1");
      t.after(() => socket.destroy());
      socket.write(bytes);
      await once(socket, "data");
      await server.settle(2);
      pools.push(fillPool());
    }
    assert.equal(member.internals.applier.store.liveKeyCount, 2 * clientCount);

    // A WeakRef keeps its target until the end of the turn.
    await setImmediate();
    collectGarbage();
    const keptCount = pools.filter((pool) => pool.deref() !== undefined).length;
    assert.ok(keptCount < clientCount / 4, `${keptCount} pools are kept`);
  });
}
