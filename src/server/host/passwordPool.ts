// Hashes passwords in separate threads, which start when they are needed and end when idle.
// Recently verified passwords are cached, and simultaneous checks of the same one share a single
// hash. A login has no verified user yet, so hosts take turns, and so do the connections of a host.
import { createHmac, randomBytes } from "node:crypto";
import { availableParallelism } from "node:os";
import { Piscina } from "piscina";
import type { PasswordCheck, Passwords, Requester } from "../../api/auth/passwords.ts";
import { hostOfAddress } from "../../base/addressOf.ts";
import { FairQueue } from "../../base/collections/fairQueue.ts";
import {
  type EtcdError,
  errCanceled,
  errPasswordTooLong,
  errTooManyRequests,
} from "../../base/errors.ts";
import { systemClock } from "../../base/system.ts";
import { workerFile, workerFlags } from "../../base/workerFile.ts";
import { clientOf } from "../../member/requester.ts";

export interface HashTask {
  readonly password: string;
  readonly cost: number;
}

export interface CheckTask {
  readonly password: string;
  readonly hash: string;
}

/**
 * The queue has as many places as a member has connections. When it is full, the newest task of the
 * heaviest client is rejected.
 */
export const queueMax = 10_000;
/** A long password takes one more place per this many characters, which bounds the memory. */
export const charactersPerPlace = 4_096;
/** How long a verified password is accepted without hashing it again. */
const knownMsMax = 60_000;
const knownMax = 10_000;
/** bcrypt ignores further bytes. */
const passwordBytesMax = 72;
/** The default leaves one processor to the member. */
export const threadsMaxDefault = Math.max(1, Math.min(4, availableParallelism() - 1));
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

  readonly #queue = new FairQueue<Waiting>(1, ({ places }) => places, {
    isFull: (places): boolean => this.#queue.cost + places > this.#placesMax,
    reject: (task) => task.reject(errTooManyRequests),
  });
  readonly #threadsMax: number;
  readonly #placesMax: number;
  #busyThreads = 0;
  #pool: Piscina | undefined;

  constructor(
    cost: number,
    onInternalError: (error: unknown) => void,
    threadsMax = threadsMaxDefault,
    placesMax = queueMax,
  ) {
    this.#threadsMax = threadsMax;
    this.#placesMax = placesMax;
    this.#cost = cost;
    this.#onInternalError = onInternalError;
  }

  hash(password: string, requester: Requester, done: (hash: string | EtcdError) => void): void {
    if (Buffer.byteLength(password) > passwordBytesMax) {
      done(errPasswordTooLong);
    } else {
      const isWanted = (): boolean => !requester.cancelled;
      this.#add<string>("hash", { password, cost: this.#cost }, { requester, isWanted, done });
    }
  }

  check({ password, hash }: PasswordCheck, requester: Requester, done: CheckCallback): void {
    const task = { password, hash: hash ?? dummyHash(this.#cost) };
    const name = createHmac("sha256", this.#key)
      .update(`${task.hash}\0${password}`)
      .digest("base64");

    const nowMs = systemClock.nowMs();
    const waiting = this.#waiting.get(name);
    if (nowMs < (this.#verifiedUntilMs.get(name) ?? 0)) {
      done(true);
    } else if (waiting !== undefined) {
      waiting.push({ requester, done });
    } else {
      const requesters = [{ requester, done }];
      this.#waiting.set(name, requesters);
      this.#add<boolean>("check", task, {
        requester,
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
    const call = asked.requester;
    const client = { ...clientOf({ call }), group: hostOfAddress(call.address ?? "") };
    const places = 1 + Math.floor(task.password.length / charactersPerPlace);

    this.#pool ??= newPool(this.#threadsMax);
    const pool = this.#pool;
    this.#queue.push(client, {
      places,
      isWanted: asked.isWanted,
      reject: asked.done,
      run: async () => asked.done(await pool.run(task, { name })),
    });
    if (this.#busyThreads < this.#threadsMax) void this.#work().catch(this.#onInternalError);
  }

  /** Runs tasks on one thread, and skips those that were cancelled. */
  async #work(): Promise<void> {
    this.#busyThreads++;
    try {
      for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
        if (next.isWanted()) await next.run();
        else next.reject(errCanceled);
      }
    } finally {
      this.#busyThreads--;
    }
  }
}

interface PasswordTask<T> {
  readonly requester: Requester;
  isWanted(): boolean;
  done(result: T | EtcdError): void;
}

interface Waiting {
  readonly places: number;
  isWanted(): boolean;
  reject(error: EtcdError): void;
  run(): Promise<void>;
}

function newPool(maxThreads: number): Piscina {
  return new Piscina({
    filename: workerFile("passwords").href,
    minThreads: 0,
    maxThreads,
    idleTimeout: idleMs,
    execArgv: workerFlags(),
    // On systems with priorities for threads, serving calls has priority over logins.
    niceIncrement: 5,
  });
}
