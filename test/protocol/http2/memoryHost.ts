// What a single connection needs, without a server around it.

import { fullMemoryLimits, type MemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import type { ConnectionHost } from "../../../src/protocol/http2/connection.ts";
import { HeldPings } from "../../../src/protocol/http2/heldPings.ts";
import { defaultHttp2Limits, type Http2Limits } from "../../../src/protocol/http2/limits.ts";
import { ChunkPool } from "../../../src/protocol/http2/output.ts";
import { DefaultFields } from "../../../src/protocol/http2/responseBlocks.ts";
import { ClientMemory } from "../../../src/protocol/memory/clientMemory.ts";
import { ManualTimers } from "./manualTimers.ts";

export const clientMemory = (
  accounts: Partial<MemoryLimits> = {},
  http2: Partial<Http2Limits> = {},
): ClientMemory =>
  new ClientMemory(
    { ...defaultHttp2Limits, ...http2 },
    { accounts: { ...fullMemoryLimits, ...accounts } },
  );

/** For peers that ignore the window of their connection, which a small limit would reduce. */
export function withFullWindows(accounts: Partial<MemoryLimits>): ClientMemory {
  const { connectionWindowBytes } = defaultHttp2Limits;
  return Object.assign(clientMemory(accounts), { connectionWindowBytes, divideAmong() {} });
}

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
    memory: clientMemory({ responseBytes: 2 << 20, unfinishedRequestBytes: 1 << 20 }),
    onDirty() {},
    onClosed() {},
  };
}
