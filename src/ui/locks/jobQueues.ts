// Searches the keys for job queues. Unlike a lock, a queue need not have a key with a lease.

import { laterKey, withPrefix } from "../../base/collections/intervals.ts";
import type { Client } from "../../client/client.ts";
import {
  type QueueFolder,
  queueKeyParts,
  type ReadKey,
  recognizeQueue,
} from "../../client/jobs/recognize.ts";
import type { ResponseOf } from "../../protocol/inspect/protocol.ts";
import type { Session } from "../live/session.ts";

/** Other programs' keys can require a read to tell them from a queue's. Reads count for rate limits. */
const otherFoldersMax = 100;

export interface JobQueues {
  /** Latin1 strings, in order. */
  readonly names: readonly string[];
  readonly hasMore: boolean;
  /** Whether some keys were not read that might have shown another queue. */
  readonly isCutShort: boolean;
  /** The number of requests that the search took. */
  readonly calls: number;
}

export async function findJobQueues(
  session: Session,
  namesMax: number,
  signal: AbortSignal,
): Promise<JobQueues> {
  const [text = "", ...otherTexts] = queueKeyParts;
  const query = { text, otherTexts, inValues: false, withDeleted: false };
  const reader = new FolderReader(session.client);
  const names = new Set<string>();
  let searches = 0;

  let from: string | undefined = "";
  while (from !== undefined && names.size <= namesMax) {
    signal.throwIfAborted();
    const { items, next }: ResponseOf<"Search"> = await session.request("Search", {
      ...query,
      from,
    });
    searches++;

    // The rest of a queue's folder is skipped, however many jobs it has.
    let skippedTo = "";
    for (const { key } of items) {
      if (key < skippedTo) continue;
      const folder = await reader.recognize(key, signal);
      if (folder === undefined) continue;
      names.add(folder.name);
      skippedTo = withPrefix(folder.prefix).to ?? "";
    }
    from = next && laterKey(next, skippedTo);
  }

  return {
    names: [...names].slice(0, namesMax).sort(),
    hasMore: names.size > namesMax,
    isCutShort: reader.isCutShort,
    calls: searches + reader.otherFolders.size,
  };
}

/** Reads at most one key of each folder that is not a queue's. */
class FolderReader {
  readonly #client: Client;
  readonly otherFolders = new Set<string>();
  isCutShort = false;

  constructor(client: Client) {
    this.#client = client;
  }

  async recognize(key: string, signal: AbortSignal): Promise<QueueFolder | undefined> {
    const folder = key.slice(0, key.lastIndexOf("/"));
    let hasRead = false;

    const read: ReadKey = async (wanted) => {
      if (this.otherFolders.has(folder)) return undefined;
      this.isCutShort ||= this.otherFolders.size >= otherFoldersMax;
      if (this.isCutShort) return undefined;

      hasRead = true;
      return await this.#client.get(wanted, { serializable: true, signal });
    };

    const found = await recognizeQueue(key, read);
    if (hasRead && found === undefined) this.otherFolders.add(folder);
    return found;
  }
}
