// Entry of a thread that reads pages of a store into the page cache (storage/lmdb/fetchThreads.ts).
import { parentPort } from "node:worker_threads";
import { type FetchTask, fetchPages } from "../src/storage/lmdb/fetchPages.ts";

parentPort?.on("message", (task: FetchTask) => parentPort?.postMessage(fetchPages(task)));
parentPort?.postMessage(undefined);
