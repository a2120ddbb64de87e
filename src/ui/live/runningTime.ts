// A clock that omits the time during which the page could not run, as behind a dialog or on a busy
// machine. The browser queues samples meanwhile, so their absence says nothing about the members.
import { sampleMs } from "../../protocol/inspect/protocol.ts";

/** The page reads the clock for each scene, so a longer interval means that it was interrupted. */
const intervalMsMax = 2 * sampleMs;

let lastReadMs = performance.now();
let totalMs = 0;

export function runningTimeMs(): number {
  const readMs = performance.now();
  totalMs += Math.min(readMs - lastReadMs, intervalMsMax);
  lastReadMs = readMs;
  return totalMs;
}
