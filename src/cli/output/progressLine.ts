// Shows the progress of a long command in one line, only in a terminal.

import type { World } from "../environment.ts";
import { sizeText } from "../goText.ts";

const everyMs = 200;
const clearLine = "\r\x1b[K";

export class ProgressLine {
  readonly #world: World;
  readonly #what: string;
  #toldMs = 0;
  #isShown = false;

  constructor(world: World, what: string) {
    this.#world = world;
    this.#what = what;
  }

  /** @param total number of bytes; 0 if it is unknown. */
  tell(bytes: number, total: number): void {
    const percent =
      total === 0 ? "" : ` of ${sizeText(total)}, ${Math.floor((100 * bytes) / total)} %`;
    this.say(`${sizeText(bytes)}${percent}`);
  }

  say(text: string): void {
    if (!this.#world.isTerminal || performance.now() - this.#toldMs < everyMs) return;
    this.#toldMs = performance.now();
    this.#isShown = true;
    this.#world.write(`${clearLine}${this.#what}: ${text}`);
  }

  end(): void {
    if (this.#isShown) this.#world.write(clearLine);
  }
}
