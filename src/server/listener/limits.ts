// Derives the limits of a member's listeners from the limits of requests and from its memory.
import type { MemoryLimits } from "../../base/memory/memoryLimits.ts";
import {
  largeMessagesBytes,
  messageBytesMax,
  type RequestLimits,
} from "../../base/requestLimits.ts";
import { defaultHttp2Limits, type Http2Limits } from "../../protocol/http2/limits.ts";
import type { GrpcLimits } from "../grpc/exchange.ts";
import { defaultHttpLimits, type HttpLimits } from "../http/exchange.ts";
import { type ClientSocketLimits, defaultClientSocketLimits } from "./clientSocketServer.ts";
import { defaultSessionLimits, type SessionLimits } from "./session.ts";

export interface ServerLimits {
  readonly http2: Partial<Http2Limits>;
  readonly grpc: Partial<GrpcLimits>;
  readonly httpApi: Partial<HttpLimits>;
  readonly sockets: Partial<ClientSocketLimits>;
  readonly embedded: Partial<SessionLimits>;
}

export function serverLimitsFor(requests: RequestLimits, memory: MemoryLimits): ServerLimits {
  const messageBytes = messageBytesMax(requests);
  const atLeast = (usualBytes: number): number =>
    Math.max(usualBytes, largeMessagesBytes(requests));
  const httpApi = defaultHttpLimits;
  const { session } = defaultClientSocketLimits;
  const streamBacklogBytesMax = memory.streamBacklogBytes;

  return {
    http2: { queuedBytesPerConnectionMax: atLeast(defaultHttp2Limits.queuedBytesPerConnectionMax) },
    grpc: { messageBytesMax: messageBytes, streamBacklogBytesMax },
    httpApi: {
      messageBytesMax: messageBytes,
      // Base64 and white space make a body longer than its message.
      bodyBytesMax: 2 * messageBytes,
      // A longer body may need more time.
      requestMsMax: Math.ceil(
        httpApi.requestMsMax * Math.max(1, messageBytes / httpApi.messageBytesMax),
      ),
      responseBytesMax: atLeast(httpApi.responseBytesMax),
      bufferedResponseBytesMax: atLeast(httpApi.bufferedResponseBytesMax),
      streamBacklogAbortBytes: atLeast(httpApi.streamBacklogAbortBytes),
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
