// Shows the progress of a long command in one line, only in a terminal.

import type { CommandIo } from "../environment.ts";
import { sizeText } from "../goText.ts";

const everyMs = 200;
const clearLine = "\r\x1b[K";

export class ProgressLine {
  readonly #io: CommandIo;
  readonly #label: string;
  #printedMs = 0;
  #isShown = false;

  constructor(io: CommandIo, what: string) {
    this.#io = io;
    this.#label = what;
  }

  /** @param total number of bytes; 0 if it is unknown. */
  showBytes(bytes: number, total: number): void {
    const percent =
      total === 0 ? "" : ` of ${sizeText(total)}, ${Math.floor((100 * bytes) / total)} %`;
    this.show(`${sizeText(bytes)}${percent}`);
  }

  show(text: string): void {
    if (!this.#io.isTerminal || performance.now() - this.#printedMs < everyMs) return;
    this.#printedMs = performance.now();
    this.#isShown = true;
    this.#io.write(`${clearLine}${this.#label}: ${text}`);
  }

  end(): void {
    if (this.#isShown) this.#io.write(clearLine);
  }
}
