// Entry of the log thread. Each message opens a new feed.
import { parentPort } from "node:worker_threads";
import type { NewFeed } from "../src/server/logging/logThread.ts";
import { LogWriter } from "../src/server/logging/logWriter.ts";
import { onLogReopen } from "../src/server/logging/reopen.ts";

const writer = new LogWriter();
onLogReopen(() => writer.reopenFiles());
parentPort?.on("message", (feed: NewFeed) => writer.open(feed));
