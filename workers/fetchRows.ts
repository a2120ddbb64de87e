// Entry of a thread that reads pages of a store into the page cache (storage/lmdb/fetchThreads.ts).
import { parentPort, workerData } from "node:worker_threads";
import { type FetchTask, PageFetcher } from "../src/storage/lmdb/fetchPages.ts";

const fetcher = new PageFetcher(String(workerData));
parentPort?.on("message", (task: FetchTask) => parentPort?.postMessage(fetcher.fetch(task)));
parentPort?.postMessage(undefined);
