// Shows the progress of a long command in one line, only in a terminal.

import { sizeText } from "../../base/text/sizeText.ts";
import { estimateRemainingMs, percentText } from "../../base/time/remainingTime.ts";
import type { CommandIo } from "../io/environment.ts";

const everyMs = 200;
const clearLine = "\r\x1b[K";

export class ProgressLine {
  readonly #io: CommandIo;
  readonly #label: string;
  #printedMs = 0;
  #isShown = false;
  /** The first report of the present step, from which its speed is measured. */
  #first: { readonly done: number; readonly atMs: number } | undefined;
  #lastDone = 0;

  constructor(io: CommandIo, what: string) {
    this.#io = io;
    this.#label = what;
  }

  /** @param total number of bytes; 0 if it is unknown. */
  showBytes(bytes: number, total: number): void {
    const percent = total === 0 ? "" : ` of ${sizeText(total)}, ${this.percentText(bytes, total)}`;
    this.show(`${sizeText(bytes)}${percent}`);
  }

  /** Formats the percentage and the estimated remaining time. A lower count begins a new step. */
  percentText(done: number, total: number): string {
    const nowMs = performance.now();
    if (this.#first === undefined || done < this.#lastDone) this.#first = { done, atMs: nowMs };
    this.#lastDone = done;

    const first = this.#first;
    const since = { done: done - first.done, total: total - first.done };
    return percentText({ done, total }, estimateRemainingMs(since, nowMs - first.atMs));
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
