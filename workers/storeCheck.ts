// Entry of the thread that checks a large store at a start.
import { parentPort, workerData } from "node:worker_threads";
import { type CheckRequest, runCheck } from "../src/server/host/checkThread.ts";

runCheck(workerData as CheckRequest, (message) => parentPort?.postMessage(message));
