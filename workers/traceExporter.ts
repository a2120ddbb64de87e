// Entry of the thread that exports a member's traces.
import { parentPort, workerData } from "node:worker_threads";
import { openExporter } from "../src/server/tracing/otlpExporter.ts";

parentPort?.on(
  "message",
  openExporter(workerData, (message) => parentPort?.postMessage(message)),
);
