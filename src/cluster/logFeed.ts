// Passes the log lines of members to a function in this process instead of stderr.
import { MessageChannel } from "node:worker_threads";
import { type LogFeed, waitingBytesAt } from "../telemetry/outputs.ts";

export function feedTo(take: (line: string) => void): LogFeed {
  const { port1, port2 } = new MessageChannel();
  const gauge = new Int32Array(new SharedArrayBuffer(8));
  port2.on("message", (line: string) => {
    Atomics.sub(gauge, waitingBytesAt, line.length);
    take(line);
  });
  port2.unref();
  return { port: port1, gauge };
}
