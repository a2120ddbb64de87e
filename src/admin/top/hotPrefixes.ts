// Counts the writes by prefix, from the events of a watch of all keys.

import { errorMessage } from "../../base/builtins.ts";
import type { Client } from "../../client/client.ts";
import { bytesToString } from "../text/byteStrings.ts";

const shownMax = 10;
/** The maximum number of prefixes between two reads. Further ones are counted together. */
const countedMax = 10_000;
const others = "(others)";

export class HotPrefixes {
  readonly #end = new AbortController();
  #counts = new Map<string, number>();
  #sinceMs = performance.now();
  #failure = "";

  constructor(client: Client) {
    this.#count(client).catch((error: unknown) => {
      this.#failure = errorMessage(error);
    });
  }

  /** @returns the writes per second since the last call. */
  rates(): readonly { readonly prefix: string; readonly perSec: number }[] {
    if (this.#failure !== "") return [{ prefix: `watch failed: ${this.#failure}`, perSec: 0 }];

    const sec = Math.max(0.001, (performance.now() - this.#sinceMs) / 1_000);
    const most = [...this.#counts].sort((a, b) => b[1] - a[1]).slice(0, shownMax);
    this.#counts = new Map();
    this.#sinceMs = performance.now();
    return most.map(([prefix, count]) => ({ prefix, perSec: count / sec }));
  }

  close(): void {
    this.#end.abort();
  }

  async #count(client: Client): Promise<void> {
    const { signal } = this.#end;
    for await (const { pair } of client.watch({ all: true }, { signal })) {
      const prefix = prefixOf(bytesToString(pair.key));
      const isCounted = this.#counts.has(prefix) || this.#counts.size < countedMax;
      const name = isCounted ? prefix : others;
      this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
    }
  }
}

/** @returns the key up to its last slash; the whole key if it has none. */
const prefixOf = (key: string): string => key.slice(0, key.lastIndexOf("/") + 1) || key;
