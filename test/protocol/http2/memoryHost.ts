// What a single connection needs, without a server around it.

import { ClientMemory } from "../../../src/protocol/http2/clientMemory.ts";
import type { ConnectionHost } from "../../../src/protocol/http2/connection.ts";
import { HeldPings } from "../../../src/protocol/http2/heldPings.ts";
import { defaultHttp2Limits } from "../../../src/protocol/http2/limits.ts";
import { ChunkPool } from "../../../src/protocol/http2/output.ts";
import { DefaultFields } from "../../../src/protocol/http2/responseBlocks.ts";
import { ManualTimers } from "./manualTimers.ts";

export function connectionHost(): ConnectionHost {
  const timers = new ManualTimers();
  return {
    limits: defaultHttp2Limits,
    handler: { route: () => ({ open: () => undefined }), reject() {} },
    defaultFields: new DefaultFields({ header: ["a", "b"], trailer: ["c", "d"] }),
    pool: new ChunkPool(),
    timers,
    writtenBytes: 0,
    heldPings: new HeldPings(timers, defaultHttp2Limits.pingHoldMs),
    memory: new ClientMemory({
      ...defaultHttp2Limits,
      queuedBytesServerMax: 1 << 20,
      heldBytesServerMax: 1 << 20,
    }),
    onDirty() {},
    onClosed() {},
  };
}
