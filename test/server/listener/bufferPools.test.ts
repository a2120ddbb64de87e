// A few bytes from Node's pool of buffers keep the whole pool alive. At a busy member, every
// connection, stream or waiting call would have another one, which no budget counts.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { joinBytes } from "../../../src/base/bytes.ts";
import { connectionPreface, Flag, FrameType, Setting } from "../../../src/protocol/http2/frames.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { LocalServer, message } from "../../api/localServer.ts";
import { frameBytes, grpcHeaders, grpcMessage, setting } from "../../protocol/http2/rawPeer.ts";
import { BufferPools } from "../../support/bufferPools.ts";

const clientCount = 40;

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

    const pools = new BufferPools();
    for (let client = 0; client < clientCount; client++) {
      const socket = connect(port, "127.0.0.1");
      t.after(() => socket.destroy());
      socket.write(bytes);
      await once(socket, "data");
      await server.settle(2);
      pools.fill();
    }
    assert.equal(member.internals.applier.store.liveKeyCount, 2 * clientCount);

    const keptCount = await pools.countKept();
    assert.ok(keptCount < clientCount / 4, `${keptCount} pools are kept`);
  });
}
