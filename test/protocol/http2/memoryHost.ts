// What a single connection needs, without a server around it.

import { SharedBudget } from "../../../src/base/sharedBudget.ts";
import type { ConnectionHost } from "../../../src/protocol/http2/connection.ts";
import { HeldPings } from "../../../src/protocol/http2/heldPings.ts";
import { defaultHttp2Limits } from "../../../src/protocol/http2/limits.ts";
import { ChunkPool } from "../../../src/protocol/http2/output.ts";
import { DefaultFields } from "../../../src/protocol/http2/responseBlocks.ts";
import { ServerResponseCapacity } from "../../../src/protocol/http2/responseCapacity.ts";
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
    responses: new ServerResponseCapacity(1 << 20),
    held: new SharedBudget(1 << 20),
    onDirty() {},
    onClosed() {},
  };
}
