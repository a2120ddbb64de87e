// Runs V8's profiler in the member threads of this process. It works through an inspector session
// within the process, so no port is opened, and the members need no code for it.
import type { Profiler as V8Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { setFlagsFromString } from "node:v8";

export interface ThreadProfile {
  /** The name of the member. */
  readonly name: string;
  readonly profile: V8Profiler.Profile;
  /** The thread's times while it was profiled. They require Linux's /proc. */
  readonly kernel?: KernelTimes;
}

export interface KernelTimes {
  readonly cpuMs: number;
  /** The part of `cpuMs` in the kernel. */
  readonly systemMs: number;
  readonly runQueueMs: number;
}

export interface ProcessProfile {
  readonly threads: readonly ThreadProfile[];
  /** The start times are on the clock of `monotonicMs`. */
  readonly compilations: readonly Compilation[];
}

interface Compilation {
  readonly startMs: number;
  readonly durationMs: number;
}

export interface Profiler {
  start(intervalUs: number): Promise<void>;
  /** @returns one profile for each process. */
  stop(): Promise<readonly ProcessProfile[]>;
}

/** Sends a command of the inspector protocol to one thread. */
type Post = (method: string, params?: object) => Promise<unknown>;

/** Further compilations are dropped. A member compiles a few thousand functions. */
const compilationsMax = 50_000;
const compilationEvent =
  /^V8\.(CompileCode|Optimize(Code|Background|ConcurrentFinalize)|Maglev(Task|Background))$/;
/** The benchmark names its members m1, m2 and so on. */
const memberTitle = /\b(m\d+)$/;

/**
 * Call it before the threads start. Otherwise the time of a function that was inlined during the
 * warm-up may count for its caller.
 */
export const prepareForProfiling = (): void => setFlagsFromString("--detailed-line-info");

export class MemberThreadProfiler implements Profiler {
  #running: (() => Promise<ProcessProfile>) | undefined;

  async start(intervalUs: number): Promise<void> {
    const session = new Session();
    session.connect();
    const workers = await attachToMembers(session);
    const stops = await Promise.all(
      workers.map(({ name, post }) => startProfile(name, post, intervalUs)),
    );
    const stopTrace = await traceCompilations(session);

    this.#running = async () => {
      // A member that has crashed meanwhile has no profile.
      const ended = await Promise.allSettled(stops.map((stop) => stop()));
      const compilations = await stopTrace();
      session.disconnect();

      const threads = ended.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
      return { threads, compilations };
    };
  }

  async stop(): Promise<readonly ProcessProfile[]> {
    const stop = this.#running;
    this.#running = undefined;
    return stop === undefined ? [] : [await stop()];
  }
}

/** Profiles the calling thread while `work` runs. */
export async function profileOwnThread<Result>(
  name: string,
  intervalUs: number,
  work: () => Promise<Result>,
): Promise<readonly [Result, ThreadProfile]> {
  const session = new Session();
  session.connect();
  try {
    const stop = await startProfile(name, (...command) => session.post(...command), intervalUs);
    return [await work(), await stop()];
  } finally {
    session.disconnect();
  }
}

async function startProfile(
  name: string,
  post: Post,
  interval: number,
): Promise<() => Promise<ThreadProfile>> {
  await post("Profiler.enable");
  await post("Profiler.setSamplingInterval", { interval });
  await post("Profiler.start");
  const before = await kernelTimes(post);

  return async () => {
    const after = await kernelTimes(post);
    const { profile } = (await post("Profiler.stop")) as V8Profiler.StopReturnType;
    await post("Profiler.disable");
    if (before === undefined || after === undefined) return { name, profile };

    const kernel = {
      cpuMs: after.cpuMs - before.cpuMs,
      systemMs: after.systemMs - before.systemMs,
      runQueueMs: after.runQueueMs - before.runQueueMs,
    };
    return { name, profile, kernel };
  };
}

/** Reads the thread's times since its start. Returns undefined without Linux's /proc. */
async function kernelTimes(post: Post): Promise<KernelTimes | undefined> {
  const expression = `["schedstat", "stat"].map((file) => process.getBuiltinModule("node:fs").readFileSync("/proc/thread-self/" + file, "latin1")).join("")`;
  const { result } = (await post("Runtime.evaluate", { expression, silent: true })) as {
    result: { value?: unknown };
  };
  if (typeof result.value !== "string") return undefined;

  const [cpuMs = 0, runQueueMs = 0] = result.value.split(" ", 2).map((ns) => Number(ns) / 1e6);
  // The name in parentheses may contain spaces. System time is field 15, in hundredths of a second.
  const fields = result.value.slice(result.value.lastIndexOf(")") + 2).split(" ");
  return { cpuMs, runQueueMs, systemMs: 10 * Number(fields[12]) };
}

interface Reply {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

async function attachToMembers(session: Session): Promise<readonly { name: string; post: Post }[]> {
  const members = new Map<string, string>();
  const waiting = new Map<number, { sessionId: string; settle(reply: Reply): void }>();
  let lastId = 0;
  const exited = { error: { message: "the thread has exited" } };

  session.on("NodeWorker.attachedToWorker", ({ params: { sessionId, workerInfo } }) => {
    const [, name] = memberTitle.exec(workerInfo.title) ?? [];
    if (name !== undefined) members.set(sessionId, name);
  });
  session.on("NodeWorker.receivedMessageFromWorker", ({ params }) => {
    const reply: Reply = JSON.parse(params.message);
    waiting.get(reply.id ?? 0)?.settle(reply);
  });
  session.on("NodeWorker.detachedFromWorker", ({ params }) => {
    members.delete(params.sessionId);
    for (const { sessionId, settle } of waiting.values()) {
      if (sessionId === params.sessionId) settle(exited);
    }
  });
  await session.post("NodeWorker.enable", { waitForDebuggerOnStart: false });

  const postTo =
    (sessionId: string): Post =>
    (method, params) =>
      new Promise((resolve, reject) => {
        lastId++;
        const id = lastId;
        const settle = ({ result, error }: Reply): void => {
          waiting.delete(id);
          if (error === undefined) resolve(result);
          else reject(new Error(`${method}: ${error.message}`));
        };
        if (!members.has(sessionId)) return settle(exited);

        waiting.set(id, { sessionId, settle });
        const message = JSON.stringify({ id, method, params });
        session.post("NodeWorker.sendMessageToWorker", { sessionId, message }).catch(reject);
      });

  return [...members].map(([sessionId, name]) => ({ name, post: postTo(sessionId) }));
}

/** Optimization runs in other threads, so the profiles do not show it. */
async function traceCompilations(session: Session): Promise<() => Promise<readonly Compilation[]>> {
  const compilations: Compilation[] = [];
  session.on("NodeTracing.dataCollected", ({ params }) => {
    for (const event of params.value) {
      const { name = "", ts = 0, dur = 0 }: { name?: string; ts?: number; dur?: number } = event;
      if (compilationEvent.test(name) && compilations.length < compilationsMax) {
        compilations.push({ startMs: ts / 1000, durationMs: dur / 1000 });
      }
    }
  });

  const traceConfig = { includedCategories: ["disabled-by-default-v8.compile"] };
  await session.post("NodeTracing.start", { traceConfig });

  return async () => {
    const complete = new Promise((resolve) => session.once("NodeTracing.tracingComplete", resolve));
    await session.post("NodeTracing.stop");
    await complete;
    return compilations;
  };
}
