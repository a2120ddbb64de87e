// How many clients a fixed rate needs.
import { clientsMax } from "./options.ts";

/** A server that batches reaches its highest rate only at many times its idle latency. */
export const loadedLatencyMsMin = 50;

/** By Little's law, this many clients cannot be the limit while responses take `latencyMs`. */
export function sizeClients(rate: number, latencyMs: number, clientsMin = 1): number {
  const needed = Math.ceil((2 * rate * latencyMs) / 1000);
  return Math.min(clientsMax, Math.max(clientsMin, needed));
}
