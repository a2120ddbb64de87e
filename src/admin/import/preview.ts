// Lists what an import would change.
import { equalBytes } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import {
  type FilePair,
  type ImportCounts,
  splitIntoRequestGroups,
} from "../../client/kv/transfer.ts";
import { quoted } from "../text/goText.ts";
import { shownValue } from "../text/shownValue.ts";

export interface PreviewOutput {
  write(text: string): void;
  /** Resolves when the reader of the output has caught up. */
  drained?(): Promise<void>;
}

/** Prints one line for each key, in the order of the file. Yields the counts so far. */
export async function* previewPairs(
  client: Client,
  pairs: Iterable<FilePair>,
  { overwrites, io }: { readonly overwrites: boolean; readonly io: PreviewOutput },
): AsyncGenerator<ImportCounts> {
  const counts = { written: 0, kept: 0 };

  async function previewPair({ key, value }: FilePair): Promise<string> {
    const name = quoted(key);
    const shown = shownValue(value);
    const current = await client.get(key, { keysOnly: !overwrites }).catch((error) => {
      // A user who may only write can still overwrite.
      const isDenied = error instanceof EtcdError && error.code === StatusCode.permissionDenied;
      if (isDenied && overwrites) return "unknown" as const;
      throw error;
    });

    if (current === undefined || overwrites) counts.written++;
    else counts.kept++;

    if (current === "unknown") return `put ${name} ${shown}`;
    if (current === undefined) return `create ${name} ${shown}`;
    if (!overwrites) return `skip ${name}, which exists`;
    const replacement = equalBytes(current.value, value) ? "the same value" : shown;
    const lease = current.lease === 0n ? "" : ", and detach it from its lease";
    return `replace ${name} ${shownValue(current.value)} with ${replacement}${lease}`;
  }

  for (const group of splitIntoRequestGroups(pairs)) {
    const lines = await Promise.all(group.map(previewPair));
    io.write(lines.map((line) => `${line}\n`).join(""));
    await io.drained?.();
    yield counts;
  }
}
