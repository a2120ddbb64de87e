// Derives the limits of a member's listeners from the limits of requests and from its memory. With
// etcd's defaults and ample memory, the listeners keep their own defaults.
import type { MemoryLimits } from "../../base/memoryLimits.ts";
import { messageBytesMax, type RequestLimits } from "../../base/requestLimits.ts";
import { defaultHttp2Limits, type Http2Limits } from "../../protocol/http2/limits.ts";
import { inFlightFactor } from "../../protocol/http2/responseQueue.ts";
import { defaultGatewayLimits, type GatewayLimits } from "../gateway/exchange.ts";
import type { GrpcLimits } from "../grpc/exchange.ts";
import { type ClientSocketLimits, defaultClientSocketLimits } from "./clientSocketServer.ts";
import { defaultSessionLimits, type SessionLimits } from "./session.ts";

export interface ServerLimits {
  readonly http2: Partial<Http2Limits>;
  readonly grpc: Partial<GrpcLimits>;
  readonly gateway: Partial<GatewayLimits>;
  readonly sockets: Partial<ClientSocketLimits>;
  readonly embedded: Partial<SessionLimits>;
}

/**
 * Limits that cover several messages allow this many of maximum size, such as values and the
 * values that they replaced.
 */
const messagesPerLimit = 4;

/** Where memory is scarce, few clients that do not read can make all others wait. */
const scarceStallMsMax = 10_000;

export function serverLimitsFor(requests: RequestLimits, memory: MemoryLimits): ServerLimits {
  const messageBytes = messageBytesMax(requests);
  const atLeast = (usualBytes: number): number =>
    Math.max(usualBytes, messagesPerLimit * messageBytes);
  const { session } = defaultClientSocketLimits;
  const streamBacklogBytesMax = memory.streamBacklogBytes;
  return {
    http2: http2LimitsFor(memory, atLeast),
    grpc: { messageBytesMax: messageBytes, streamBacklogBytesMax },
    gateway: {
      ...gatewayLimitsFor(messageBytes, atLeast),
      streamBacklogBytesMax,
      headerBytesMax: memory.headerBytes,
    },
    sockets: {
      // The frame also contains calls that the client made earlier in the same turn.
      frameBytesMax: messageBytes + batchOverheadBytes,
      backlogBytesMax: atLeast(defaultClientSocketLimits.backlogBytesMax),
      session: {
        ...session,
        overdraftBytesMax: atLeast(session.overdraftBytesMax),
        responseBytesMax: atLeast(session.responseBytesMax),
      },
    },
    embedded: {
      overdraftBytesMax: atLeast(defaultSessionLimits.overdraftBytesMax),
      responseBytesMax: atLeast(defaultSessionLimits.responseBytesMax),
    },
  };
}

const batchOverheadBytes = 6 << 20;

function http2LimitsFor(
  memory: MemoryLimits,
  atLeast: (usualBytes: number) => number,
): Partial<Http2Limits> {
  const { queuedBytesPerConnectionMax, heldBytesPerConnectionMax } = defaultHttp2Limits;
  const queuedBytes = memory.responseBytes / inFlightFactor;
  const heldBytes = memory.unfinishedRequestBytes;
  return {
    responseBytesMax: atLeast(queuedBytesPerConnectionMax),
    queuedBytesPerConnectionMax: atLeast(Math.min(queuedBytesPerConnectionMax, queuedBytes)),
    queuedBytesServerMax: atLeast(queuedBytes),
    heldBytesPerConnectionMax: atLeast(Math.min(heldBytesPerConnectionMax, heldBytes)),
    heldBytesServerMax: atLeast(heldBytes),
    callBytesServerMax: atLeast(memory.callBytes),
    ...(!memory.isAmple && { isMemoryScarce: true, contendedStallMsMax: scarceStallMsMax }),
  };
}

function gatewayLimitsFor(
  messageBytes: number,
  atLeast: (usualBytes: number) => number,
): Partial<GatewayLimits> {
  const usual = defaultGatewayLimits;
  const times = messageBytes / usual.messageBytesMax;
  return {
    messageBytesMax: messageBytes,
    // Base64 and white space make a body longer than its message.
    bodyBytesMax: 2 * messageBytes,
    // A longer body may need more time.
    requestMsMax: Math.ceil(usual.requestMsMax * Math.max(1, times)),
    heldBytesMax: atLeast(usual.heldBytesMax),
    responseBytesMax: atLeast(usual.responseBytesMax),
    bufferedResponseBytesMax: atLeast(usual.bufferedResponseBytesMax),
    streamBacklogAbortBytes: atLeast(usual.streamBacklogAbortBytes),
  };
}
