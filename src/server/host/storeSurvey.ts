// Checks a large store and indexes its keys in one pass over the file, before LMDB opens it.
// Another thread checks (checkThread.ts), and this one builds the index meanwhile
// (src/docs/internals/storage.md).
import { on } from "node:events";
import { Worker } from "node:worker_threads";
import { AssertionFailure } from "../../base/assert.ts";
import type { Log, OnProgress } from "../../base/ports.ts";
import { systemRandom } from "../../base/system.ts";
import { workerFile, workerFlags } from "../../base/workerFile.ts";
import { IndexBuilder } from "../../state/mvcc/index/indexBuilder.ts";
import { drawHashSeed } from "../../state/mvcc/index/keyHash.ts";
import type { CheckEvent, CheckRequest } from "./checkThread.ts";

/** For a smaller file, starting a thread takes longer than it saves. */
export const surveyedBytesMin = 32 << 20;

/**
 * @param onProgress called with the number of checked pages.
 * @returns undefined if the file is damaged or the thread failed. The start then checks the file
 * itself, and handles what it finds.
 */
export async function surveyStore(
  file: string,
  log: Log,
  onProgress: OnProgress,
): Promise<IndexBuilder | undefined> {
  const request: CheckRequest = { file, unread: new Int32Array(new SharedArrayBuffer(4)) };
  try {
    const options = { name: "check", workerData: request, execArgv: workerFlags() };
    return await buildIndex(new Worker(workerFile("storeCheck"), options), request, onProgress);
  } catch (error) {
    if (error instanceof AssertionFailure) throw error;
    log.warn("could not check the store in another thread", { why: String(error) });
    return undefined;
  }
}

async function buildIndex(
  worker: Worker,
  { unread }: CheckRequest,
  onProgress: OnProgress,
): Promise<IndexBuilder | undefined> {
  let builder: IndexBuilder | undefined;
  try {
    for await (const [message] of on(worker, "message")) {
      const event: CheckEvent = message;
      switch (event.kind) {
        case "plan":
          builder = new IndexBuilder({ ...event, hashSeed: drawHashSeed(systemRandom) });
          break;
        case "heads":
          builder?.add(event.heads);
          Atomics.sub(unread, 0, 1);
          Atomics.notify(unread, 0);
          break;
        case "progress":
          onProgress(event.progress.done, event.progress.total);
          break;
        case "end":
          return event.isIntact ? builder : undefined;
      }
    }
    return undefined;
  } finally {
    void worker.terminate();
  }
}
