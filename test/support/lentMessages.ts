// Passes requests to handlers as a listener does: the bytes are valid only within the call. They
// are overwritten afterwards, so that a handler that keeps them without a copy fails its tests.
import type { StreamHandler, UnaryCall, UnaryMethod } from "../../src/api/call.ts";
import { lend } from "../../src/simulator/clients/handlerCall.ts";

export function callUnary(
  method: UnaryMethod | undefined,
  call: UnaryCall,
  message: Uint8Array,
): void {
  lend(message, (lent) => method?.(call, lent));
}

export function sendToStream(handler: StreamHandler | undefined, message: Uint8Array): void {
  lend(message, (lent) => handler?.onMessage(lent));
}
