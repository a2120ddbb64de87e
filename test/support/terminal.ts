// Runs a program in a real terminal (tmux) and streams its output.
import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";

const waitMsMax = 60_000;

export const noTmuxReason = "no tmux";

export function hasTmux(): boolean {
  try {
    execFileSync("tmux", ["-V"], { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

export class Terminal implements Disposable {
  readonly #tmux: ReturnType<typeof spawn>;
  readonly #socket = `quorlet-${randomUUID()}`;
  #output = "";
  #read = 0;
  #wake: () => void = () => {};

  /**
   * @param command each word as it is; at its end the terminal shows "ended: " and the exit code.
   */
  constructor(command: readonly string[], { columns = 150 } = {}) {
    const line = command.map(quoted).join(" ");
    const script = `${line}; echo "ended: $?"; sleep 600`;
    const size = ["-x", `${columns}`, "-y", "40"];
    this.#tmux = spawn(
      "tmux",
      ["-C", "-L", this.#socket, "-f", "/dev/null", "new-session", ...size, script],
      { stdio: ["pipe", "pipe", "inherit"] },
    );
    if (this.#tmux.stdout === null) throw new Error("tmux has no output");
    // Keys that come before the session exists would be lost.
    this.#tmux.stdin?.cork();
    createInterface({ input: this.#tmux.stdout }).on("line", (output) => {
      if (output.startsWith("%session-changed")) this.#tmux.stdin?.uncork();
      const text = /^%output %\d+ (.*)$/s.exec(output)?.[1];
      if (text === undefined) return;
      this.#output += text.replaceAll(/\\(\d{3})/g, (_, octal) =>
        String.fromCharCode(Number.parseInt(octal, 8)),
      );
      this.#wake();
    });
  }

  /** Everything that was written. */
  get output(): string {
    return this.#output;
  }

  /** Resolves when this is written, behind what was waited for before. */
  async shows(text: string): Promise<void> {
    const endMs = performance.now() + waitMsMax;
    for (;;) {
      const at = this.#output.indexOf(text, this.#read);
      if (at !== -1) {
        this.#read = at + text.length;
        return;
      }
      const leftMs = endMs - performance.now();
      if (leftMs <= 0) throw new Error(`the terminal does not show ${text}:\n${this.#output}`);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, leftMs);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  type(text: string): void {
    const codes = Array.from(Buffer.from(text), (byte) => byte.toString(16).padStart(2, "0"));
    this.#tmux.stdin?.write(`send-keys -H ${codes.join(" ")}\n`);
  }

  [Symbol.dispose](): void {
    execFileSync("tmux", ["-L", this.#socket, "kill-server"], { stdio: "ignore" });
  }
}

const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;
