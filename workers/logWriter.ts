// Entry of the log thread. Each message is one line.
import { parentPort } from "node:worker_threads";
import { LogWriter } from "../src/server/logging/logWriter.ts";
import type { LogLine } from "../src/server/logging/outputs.ts";
import { onLogReopen } from "../src/server/logging/reopen.ts";

const writer = new LogWriter();
onLogReopen(() => writer.reopenFiles());
parentPort?.on("message", (line: LogLine) => writer.write(line));
