// Entry of the thread that checks a large store at a start.
import { parentPort, workerData } from "node:worker_threads";
import { type CheckOrder, runCheck } from "../src/server/host/checkThread.ts";

runCheck(workerData as CheckOrder, (news) => parentPort?.postMessage(news));
