// Reads lines and passwords from the standard input.

import type { ReadStream } from "node:tty";
import { bytesToString } from "../../admin/text/byteStrings.ts";

const interrupt = "\x03";
const endOfInput = "\x04";
const erasers: ReadonlySet<string> = new Set(["\x7f", "\b"]);

export class LineReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  /** Unread input, one character per byte. */
  #unreadInput = "";
  #hasEnded = false;
  #isFirstLine = true;

  constructor(input: AsyncIterable<Uint8Array>) {
    this.#chunks = input[Symbol.asyncIterator]();
  }

  /**
   * @returns the line with its line break, which may be missing in the last one; undefined at the
   * end of the input.
   */
  async next(): Promise<string | undefined> {
    for (;;) {
      const end = this.#unreadInput.indexOf("\n") + 1;
      if (end > 0 || this.#hasEnded) {
        const line = end > 0 ? this.#unreadInput.slice(0, end) : this.#unreadInput;
        this.#unreadInput = this.#unreadInput.slice(line.length);

        // Some editors start a file with a byte order mark.
        const content = this.#isFirstLine ? line.replace(/^\xef\xbb\xbf/, "") : line;
        this.#isFirstLine = false;
        return content === "" ? undefined : decoded(content);
      }
      await this.#readChunk();
    }
  }

  /**
   * Reads a line from a terminal without showing it.
   * @param showPrompt is called as soon as the terminal no longer shows what is typed.
   * @returns undefined if the user cancels.
   */
  async secret(
    terminal: Pick<ReadStream, "setRawMode">,
    showPrompt: () => void,
  ): Promise<string | undefined> {
    terminal.setRawMode(true);
    showPrompt();

    try {
      let typed = "";
      for (;;) {
        for (const letter of this.#unreadInput) {
          this.#unreadInput = this.#unreadInput.slice(letter.length);
          if (letter === "\r" || letter === "\n") return decoded(typed);
          if (letter === interrupt || letter === endOfInput) return undefined;
          typed = erasers.has(letter)
            ? typed.replace(/(?:[\xc0-\xff][\x80-\xbf]+|.)$/s, "")
            : typed + letter;
        }

        if (this.#hasEnded) return undefined;
        await this.#readChunk();
      }
    } finally {
      terminal.setRawMode(false);
    }
  }

  async #readChunk(): Promise<void> {
    const { done, value } = await this.#chunks.next();
    this.#hasEnded = done === true;
    if (done !== true) this.#unreadInput += Buffer.from(value).toString("latin1");
  }
}

const decoded = (latin1: string): string => bytesToString(Buffer.from(latin1, "latin1"));
