// Runs one test process with node:test, and divides its events among the files that it runs.

import { run } from "node:test";
import type { TestEvent } from "node:test/reporters";

export interface TestProcess {
  /** The absolute path of the program. */
  readonly program: string;
  /** The test files that it runs, in order. If there are several, each is a suite of that name. */
  readonly paths: readonly string[];
}

export interface ProcessSettings {
  readonly execArgv: readonly string[];
  /** The process is killed after this time. */
  readonly timeoutMs: number;
}

export interface FileResult {
  readonly path: string;
  readonly events: readonly TestEvent[];
  readonly elapsedMs: number;
  readonly status: "passed" | "failed" | "not run";
}

export interface ProcessListener {
  onEvent(event: TestEvent): void;
  onFileEnd(result: FileResult): void;
}

export async function runTestProcess(
  { program, paths }: TestProcess,
  { execArgv, timeoutMs }: ProcessSettings,
  listener: ProcessListener,
): Promise<void> {
  const isShared = paths.length > 1;
  const remaining = [...paths];
  let events: TestEvent[] = [];
  let startMs = performance.now();
  const endFile = (path: string, elapsedMs: number, hasFailed: boolean): void => {
    listener.onFileEnd({ path, events, elapsedMs, status: hasFailed ? "failed" : "passed" });
    events = [];
    startMs = performance.now();
  };

  // The option `timeout` would not do: it applies inside the process, to each test.
  const abort = new AbortController();
  const limitSec = timeoutMs / 1_000;
  const timer = setTimeout(() => abort.abort(new Error(`killed after ${limitSec} s`)), timeoutMs);
  const options = { files: [program], execArgv, signal: abort.signal };
  for await (const event of run(options) as AsyncIterable<TestEvent>) {
    events.push(event);
    listener.onEvent(event);

    const { type, data } = event;
    if (!isShared || (type !== "test:pass" && type !== "test:fail")) continue;
    if (data.nesting === 0 && data.name === remaining[0]) {
      remaining.shift();
      endFile(data.name, data.details.duration_ms, events.some(isFailure));
    }
  }
  clearTimeout(timer);

  // After a failed test, node:test does not report how the process ended.
  const hasEndedEarly = isShared && remaining.length > 0;
  if (hasEndedEarly) {
    const message = "The process ended before this file had finished.";
    const event = { type: "test:stderr", data: { file: program, message } } as const;
    events.push(event);
    listener.onEvent(event);
  }

  // A shared process may also fail after its last file. That file is then reported again.
  const hasFailed = hasEndedEarly || events.some(isFailure);
  const current = remaining.shift() ?? (hasFailed ? paths.at(-1) : undefined);
  if (current !== undefined) endFile(current, performance.now() - startMs, hasFailed);
  for (const path of remaining) {
    listener.onFileEnd({ path, events: [], elapsedMs: 0, status: "not run" });
  }
}

const isFailure = ({ type }: TestEvent): boolean => type === "test:fail";
