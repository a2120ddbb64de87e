// Keeps lines that are printed later as bytes, outside the JavaScript heap.

import type { CommandIo } from "../io/environment.ts";

const chunkCharacters = 1 << 16;

export class HeldLines {
  readonly #chunks: Uint8Array[] = [];
  #text = "";
  #count = 0;

  get count(): number {
    return this.#count;
  }

  add(line: string): void {
    this.#count++;
    this.#text += `${line}\n`;
    if (this.#text.length < chunkCharacters) return;

    this.#chunks.push(Buffer.from(this.#text));
    this.#text = "";
  }

  async print(io: Pick<CommandIo, "write" | "drained">): Promise<void> {
    for (const chunk of this.#chunks) {
      io.write(chunk);
      await io.drained?.();
    }
    io.write(this.#text);
  }
}
