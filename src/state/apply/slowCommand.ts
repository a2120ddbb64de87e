// Texts for logging commands that took long to apply.
import type { Clock } from "../../base/ports.ts";
import { decodeIncrementRequest } from "../../protocol/proto/counterCodec.ts";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../../protocol/proto/decodeRequests.ts";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeTxnResponse,
} from "../../protocol/proto/encodeResponses.ts";
import { decodeLeaseGrantRequest, decodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import {
  changingTxnText,
  compactionText,
  deleteRangeText,
  incrementText,
  leaseGrantText,
  leaseRevokeText,
  putText,
} from "../../protocol/proto/requestText.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "./command.ts";
import { type Outcome, sumRowBytes } from "./outcome.ts";

export interface ApplyTimes {
  readonly clock: Clock;
  /** Commands that take longer are reported. */
  readonly slowMsMin: number;
  onSlow(command: SlowCommand): void;
}

/** Valid only during the call of `onSlow`. */
export interface SlowCommand {
  readonly kind: CommandKind;
  readonly body: Uint8Array;
  /** The outcome is undefined if no caller waits for it. */
  readonly outcome: Outcome | undefined;
  readonly tookMs: number;
}

/** Formats the request without its values. */
export function formatSlowRequest({ kind, body }: SlowCommand): string {
  switch (kind) {
    case CommandKind.put:
      return formatDecoded(decodePutRequest(body), putText);
    case CommandKind.deleteRange:
      return formatDecoded(decodeDeleteRangeRequest(body), deleteRangeText);
    case CommandKind.txn:
      return formatDecoded(decodeTxnRequest(body), changingTxnText);
    case CommandKind.increment:
      return formatDecoded(decodeIncrementRequest(body), incrementText);
    case CommandKind.compact:
      return formatDecoded(decodeCompactionRequest(body), compactionText);
    case CommandKind.leaseGrant:
      return formatDecoded(decodeLeaseGrantRequest(body), leaseGrantText);
    case CommandKind.leaseRevoke:
      return formatDecoded(decodeLeaseIdRequest(body), leaseRevokeText);
    default:
      return formatKind(kind);
  }
}

/**
 * For longer responses, only the size of the rows is logged, since encoding them just to measure
 * them would be expensive.
 */
const encodedBytesMax = 1_048_576;

/** Formats the size of the response, without the header's IDs, which are added later. */
export function formatSlowResponse({ outcome }: SlowCommand): string {
  if (outcome === undefined || outcome.kind === "rejected") return "";

  const header = { ids: new Uint8Array(0), revision: outcome.revision, raftTerm: 0 };
  const writer = new Writer(Number.MAX_SAFE_INTEGER);
  switch (outcome.kind) {
    case "put":
      return `size:${encodePutResponse(writer, header, outcome).length}`;
    case "deleteRange":
      return `size:${encodeDeleteRangeResponse(writer, header, outcome).length}`;
    case "txn": {
      const rowBytes = sumRowBytes(outcome);
      if (rowBytes > encodedBytesMax) return `size:${rowBytes}`;
      return `size:${encodeTxnResponse(writer, header, outcome).length}`;
    }
    default:
      return `size:${encodeCompactionResponse(writer, header).length}`;
  }
}

function formatDecoded<T extends object>(
  request: T | Malformed,
  toText: (request: T) => string,
): string {
  return request instanceof Malformed ? "malformed" : toText(request);
}

function formatKind(kind: CommandKind): string {
  return Object.entries(CommandKind).find(([, value]) => value === kind)?.[0] ?? `command ${kind}`;
}
