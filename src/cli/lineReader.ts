// Reads lines and passwords from the standard input.
import type { ReadStream } from "node:tty";

const interrupt = "\x03";
const endOfInput = "\x04";
const erasers: ReadonlySet<string> = new Set(["\x7f", "\b"]);

export class LineReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #decoder = new TextDecoder();
  #read = "";
  #isOver = false;

  constructor(input: AsyncIterable<Uint8Array>) {
    this.#chunks = input[Symbol.asyncIterator]();
  }

  /**
   * @returns the line with its line break, which may be missing in the last one; undefined at the
   * end of the input.
   */
  async next(): Promise<string | undefined> {
    for (;;) {
      const end = this.#read.indexOf("\n") + 1;
      if (end > 0 || this.#isOver) {
        const line = end > 0 ? this.#read.slice(0, end) : this.#read;
        this.#read = this.#read.slice(line.length);
        return line === "" ? undefined : line;
      }
      await this.#more();
    }
  }

  /**
   * Reads a line from a terminal without showing it.
   * @param ask is called as soon as the terminal no longer shows what is typed.
   * @returns undefined if the user cancels.
   */
  async secret(
    terminal: Pick<ReadStream, "setRawMode">,
    ask: () => void,
  ): Promise<string | undefined> {
    terminal.setRawMode(true);
    ask();
    try {
      let typed = "";
      for (;;) {
        for (const letter of this.#read) {
          this.#read = this.#read.slice(letter.length);
          if (letter === "\r" || letter === "\n") return typed;
          if (letter === interrupt || letter === endOfInput) return undefined;
          typed = erasers.has(letter) ? typed.slice(0, -1) : typed + letter;
        }
        if (this.#isOver) return undefined;
        await this.#more();
      }
    } finally {
      terminal.setRawMode(false);
    }
  }

  async #more(): Promise<void> {
    const { done, value } = await this.#chunks.next();
    this.#isOver = done === true;
    this.#read +=
      done === true ? this.#decoder.decode() : this.#decoder.decode(value, { stream: true });
  }
}
