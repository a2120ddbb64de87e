// Hashes passwords in a separate thread, which starts with the first one and ends when idle.
// Recently verified passwords are cached, and simultaneous checks of the same one share a single
// hash.
import { createHmac, randomBytes } from "node:crypto";
import { Piscina } from "piscina";
import {
  type EtcdError,
  errCanceled,
  errPasswordTooLong,
  errTooManyRequests,
} from "../../base/errors.ts";
import { systemClock } from "../../base/system.ts";
import type { PasswordCheck, Passwords, Requester } from "../api/passwords.ts";

export interface HashTask {
  readonly password: string;
  readonly cost: number;
}

export interface CheckTask {
  readonly password: string;
  readonly hash: string;
}

export const bcryptCostDefault = 10;
/**
 * Further passwords are rejected at once. At the default cost, this queue takes about five seconds.
 */
export const queueMax = 100;
/** How long a verified password is accepted without hashing it again. */
const knownMsMax = 60_000;
const knownMax = 10_000;
/** bcrypt ignores further bytes. */
const passwordBytesMax = 72;
const idleMs = 30_000;
/** A valid hash that no password matches, for unknown users. */
export const dummyHash = (cost: number): string =>
  `$2a$${String(cost).padStart(2, "0")}$${"".padEnd(21, "N")}O${"".padEnd(31, "A")}`;

type CheckCallback = (isRight: boolean | EtcdError) => void;

export class PasswordPool implements Passwords {
  readonly #cost: number;
  readonly #onInternalError: (error: unknown) => void;
  /** Secret key, so that the cache in memory does not help to guess passwords. */
  readonly #key = randomBytes(32);
  /** Verified passwords, and the time until which they are cached. */
  readonly #verifiedUntilMs = new Map<string, number>();
  /** Callers that wait for the same check. */
  readonly #waiting = new Map<
    string,
    { readonly requester: Requester; readonly done: CheckCallback }[]
  >();
  readonly #queue: Waiting[] = [];
  #isBusy = false;
  #pool: Piscina | undefined;

  constructor(cost: number, onInternalError: (error: unknown) => void) {
    this.#cost = cost;
    this.#onInternalError = onInternalError;
  }

  hash(password: string, requester: Requester, done: (hash: string | EtcdError) => void): void {
    if (Buffer.byteLength(password) > passwordBytesMax) done(errPasswordTooLong);
    else {
      const isWanted = (): boolean => !requester.cancelled;
      this.#add<string>("hash", { password, cost: this.#cost }, { isWanted, done });
    }
  }

  check({ password, hash }: PasswordCheck, requester: Requester, done: CheckCallback): void {
    const task = { password, hash: hash ?? dummyHash(this.#cost) };
    const name = createHmac("sha256", this.#key)
      .update(`${task.hash}\0${password}`)
      .digest("base64");
    const nowMs = systemClock.nowMs();
    const waiting = this.#waiting.get(name);
    if (nowMs < (this.#verifiedUntilMs.get(name) ?? 0)) done(true);
    else if (waiting !== undefined) waiting.push({ requester, done });
    else {
      const requesters = [{ requester, done }];
      this.#waiting.set(name, requesters);
      this.#add<boolean>("check", task, {
        isWanted: () => requesters.some(({ requester }) => !requester.cancelled),
        done: (isRight) => {
          this.#waiting.delete(name);
          if (isRight === true) this.#remember(name, nowMs + knownMsMax);
          for (const requester of requesters) requester.done(isRight);
        },
      });
    }
  }

  async close(): Promise<void> {
    await this.#pool?.destroy();
  }

  #remember(name: string, untilMs: number): void {
    if (this.#verifiedUntilMs.size >= knownMax) this.#verifiedUntilMs.clear();
    this.#verifiedUntilMs.set(name, untilMs);
  }

  #add<T>(name: string, task: HashTask | CheckTask, asked: PasswordTask<T>): void {
    if (this.#queue.length >= queueMax) {
      asked.done(errTooManyRequests);
      return;
    }
    this.#pool ??= newPool();
    const pool = this.#pool;
    this.#queue.push({
      isWanted: asked.isWanted,
      drop: () => asked.done(errCanceled),
      run: async () => asked.done(await pool.run(task, { name })),
    });
    if (!this.#isBusy) void this.#work().catch(this.#onInternalError);
  }

  /** Runs tasks sequentially, and skips those that were cancelled. */
  async #work(): Promise<void> {
    this.#isBusy = true;
    try {
      for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
        if (next.isWanted()) await next.run();
        else next.drop();
      }
    } finally {
      this.#isBusy = false;
    }
  }
}

interface PasswordTask<T> {
  isWanted(): boolean;
  done(result: T | EtcdError): void;
}

interface Waiting {
  isWanted(): boolean;
  drop(): void;
  run(): Promise<void>;
}

function newPool(): Piscina {
  return new Piscina({
    filename: poolFile(import.meta.url).href,
    minThreads: 0,
    maxThreads: 1,
    idleTimeout: idleMs,
    // Do not pass on the flags of the process.
    execArgv: [],
    // On systems with priorities for threads, serving calls has priority over logins.
    niceIncrement: 5,
  });
}

function poolFile(here: string): URL {
  if (here.endsWith(".ts")) return new URL("../../../workers/passwordsSource.mjs", here);
  const isModule = here.endsWith("/src/server/host/passwordPool.js");
  return new URL(isModule ? "../../../workers/passwords.js" : "./passwords.js", here);
}
