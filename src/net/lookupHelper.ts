// A child process that calls the system resolver. A call that hangs there blocks nothing in this
// process, and does not delay its exit.
import type { ChildProcess } from "node:child_process";
import type { LookupAddress, LookupAllOptions } from "node:dns";
import { isExecutable } from "../base/executable.ts";
import { clearTimeout, setTimeout } from "../base/time/realTimers.ts";

/** libuv uses half of its threads for lookups. Further ones wait. */
const callsMax = 32;
/** A helper ends after this time without calls. One that has failed is not replaced sooner. */
const idleMsMax = 30_000;

/**
 * This is text, so that it needs no file and no bundler changes it. The channel closes however the
 * parent ends, and only a signal ends a process with a call in flight. Signals for the parent's
 * process group are ignored, since the parent may resolve names while it shuts down.
 */
export const helperProgram = `// quorlet: name lookups
const { lookup } = process.getBuiltinModule("node:dns/promises");
const end = () => process.kill(process.pid, "SIGKILL");
for (const signal of ["SIGHUP", "SIGINT", "SIGTERM", "SIGUSR1"]) process.on(signal, () => {});
process.on("disconnect", end);
process.on("message", async ({ id, host, options }) => {
  const reply = await lookup(host, options).then(
    (addresses) => ({ id, addresses }),
    (error) => ({ id, error: { ...error, message: error.message } }),
  );
  if (!process.connected) end();
  process.send(reply, (error) => error && end());
});
if (!process.connected) end();

// LMDB's files are inherited, and a deleted one would keep its space.
const { closeSync, readdirSync, statSync } = process.getBuiltinModule("node:fs");
try {
  for (const fd of readdirSync("/dev/fd")) {
    if (statSync("/dev/fd/" + fd, { throwIfNoEntry: false })?.isFile()) closeSync(Number(fd));
  }
} catch {
  // Not every system lists them.
}`;

/** With this argument, the single executable runs that program. It has no --eval. */
export const helperArgument = "__lookups";

interface Reply {
  readonly id: number;
  readonly addresses?: readonly LookupAddress[];
  readonly error?: { readonly message: string };
}

let current: Helper | undefined;

/** In other runtimes and in packaged applications, `process.execPath` is not a plain Node. */
export function canStartHelper(): boolean {
  const { bun, deno, electron } = process.versions;
  if (bun || deno || electron || process.permission !== undefined) return false;
  return isExecutable() || /(^|[\\/])node(js)?[-.\d]*(\.exe)?$/i.test(process.execPath);
}

/**
 * The wait does not keep the process alive.
 * @returns undefined if the helper could not be started, or has ended.
 * @throws the error of `dns.lookup`.
 */
export async function lookUpInHelper(
  host: string,
  options: LookupAllOptions,
): Promise<readonly LookupAddress[] | undefined> {
  current ??= new Helper();
  const reply = await current.call(host, options);
  if (reply?.error) throw Object.assign(new Error(reply.error.message), reply.error);
  return reply?.addresses;
}

class Helper {
  /** It is undefined after a failure. */
  #child: ChildProcess | undefined;
  readonly #calls = new Map<number, (reply: Reply | undefined) => void>();
  #nextId = 0;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor() {
    try {
      const child = spawnHelper();
      this.#child = child;
      child.on("error", () => this.#onFailure());
      child.on("disconnect", () => this.#onFailure());
      child.on("message", (reply: Reply) => this.#onReply(reply));
      child.unref();
      child.channel?.unref();
      if (!child.connected) this.#onFailure();
    } catch {
      this.#onFailure();
    }
  }

  async call(host: string, options: LookupAllOptions): Promise<Reply | undefined> {
    const child = this.#child;
    if (child === undefined) return undefined;

    clearTimeout(this.#idleTimer);
    const id = this.#nextId++;
    return await new Promise((resolve) => {
      this.#calls.set(id, resolve);
      child.send({ id, host, options });
    });
  }

  #onReply(reply: Reply): void {
    const resolve = this.#calls.get(reply.id);
    if (resolve === undefined) return;

    this.#calls.delete(reply.id);
    resolve(reply);
    if (this.#calls.size === 0) this.#endLater();
  }

  #onFailure(): void {
    this.#kill();
    for (const resolve of this.#calls.values()) resolve(undefined);
    this.#calls.clear();
    this.#endLater();
  }

  #endLater(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => {
      if (current === this) current = undefined;
      this.#kill();
    }, idleMsMax).unref();
  }

  #kill(): void {
    // A process that could not be started has no ID, and the signal would go to our own group.
    if (this.#child?.pid !== undefined) this.#child.kill("SIGKILL");
    this.#child = undefined;
  }
}

function spawnHelper(): ChildProcess {
  // Node's variables, such as NODE_OPTIONS, could load the application's code or open a debugger.
  // The others may configure the system resolver.
  const inherited = Object.entries(process.env).filter(([name]) => !/^NODE_/i.test(name));
  const env = { ...Object.fromEntries(inherited), UV_THREADPOOL_SIZE: String(2 * callsMax) };

  const { spawn } = process.getBuiltinModule("node:child_process");
  const args = isExecutable() ? [helperArgument] : ["--eval", helperProgram];
  return spawn(process.execPath, args, {
    env,
    stdio: ["ignore", "ignore", "ignore", "ipc"],
    windowsHide: true,
  });
}
