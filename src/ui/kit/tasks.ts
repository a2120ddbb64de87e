// Hooks for asynchronous work: reads that follow their inputs, and actions that the user starts.
import { type Signal, signal, useSignal } from "@preact/signals";
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import { errorMessage, isError } from "../../base/builtins.ts";
import { CallError, deadlineExceeded } from "../../client/callError.ts";
import { pause } from "../../client/connection/retry.ts";

export const refreshMs = 1_000;

export interface Loaded<T> {
  /** The last value that was loaded for these inputs. */
  readonly value?: T | undefined;
  /** Why the last attempt failed. */
  readonly problem?: string;
}

/**
 * Loads when the inputs change, and never shows what belongs to earlier ones.
 * @param againMs pause before loading again, while the tab is visible. Default: load once.
 * @returns also `reload`, which keeps the value on the screen, and resolves after the next attempt.
 */
export function useLoaded<T>(
  load: (signal: AbortSignal, known: T | undefined) => Promise<T>,
  inputs: readonly unknown[],
  againMs?: number | ((value: T | undefined) => number),
): Loaded<T> & { readonly reload: () => Promise<void> } {
  const subject = useMemo(() => Symbol(), inputs);
  const [state, setState] = useState<Loaded<T> & { readonly subject: symbol }>({ subject });
  const [reloads, setReloads] = useState(0);
  const waiters = useMemo<(() => void)[]>(() => [], []);
  const current: Loaded<T> = state.subject === subject ? state : {};

  async function run(signal: AbortSignal): Promise<void> {
    let { value } = current;
    let served = waiters.length;
    while (!signal.aborted) {
      try {
        value = await load(signal, value);
        if (!signal.aborted) setState({ subject, value });
      } catch (error) {
        if (!signal.aborted) setState({ subject, value, problem: describeError(error) });
      }

      if (signal.aborted) return;
      for (const resolve of waiters.splice(0, served)) resolve();
      served = 0;

      if (againMs === undefined) return;
      do {
        await pause(typeof againMs === "number" ? againMs : againMs(value), signal);
      } while (document.hidden && !signal.aborted);
    }
  }

  useEffect(() => {
    const running = new AbortController();
    void run(running.signal);
    return () => running.abort();
  }, [subject, reloads]);

  // An action that outlasts the component must not wait for an attempt that never comes.
  const removal = useMemo(() => Promise.withResolvers<void>(), []);
  useLayoutEffect(() => removal.resolve, []);

  function reload(): Promise<void> {
    setReloads((count) => count + 1);
    return Promise.race([new Promise<void>((resolve) => waiters.push(resolve)), removal.promise]);
  }

  return { ...current, reload };
}

/** Shows the progress or the result of an action. */
export type Report = (status: string) => void;
type Act = (report: Report) => Promise<unknown>;

export interface Action {
  readonly isBusy: boolean;
  /** What the last action has reported. */
  readonly status: string;
  /** Why the last action failed. */
  readonly problem: string | undefined;
  /** @param title names the action in its error, which may appear after the subject has changed. */
  run(act: Act, title?: string): void;
}

/** One execution of an action. */
export interface Run {
  readonly place: string;
  readonly isRunning: Signal<boolean>;
  readonly status: Signal<string>;
  readonly failure: Signal<{ readonly text: string; readonly actions: number } | undefined>;
}

/** Counts the actions that the user has started anywhere on the page. */
const startedActions = signal(0);

/** The actions that were still running when their component was removed. */
export const detachedRuns = signal<readonly Run[]>([]);

/**
 * @param place names the component, for the reports of actions that outlast it.
 * @param subject what the actions concern. A change of it, or any later action, ends an error.
 */
export function useAction(place: string, subject: unknown): Action {
  const runs = useSignal<readonly Run[]>([]);
  const listRunning = () => runs.peek().filter(({ isRunning }) => isRunning.peek());

  useLayoutEffect(() => {
    runs.value = listRunning();
  }, [subject]);

  function detach(): void {
    const kept = detachedRuns.peek().filter((each) => each.isRunning.peek() || hasReport(each));
    detachedRuns.value = [...kept, ...listRunning()];
  }
  useLayoutEffect(() => detach, []);

  function run(act: Act, title?: string): void {
    startedActions.value++;
    runs.value = [...listRunning(), startRun(place, act, title)];
  }

  const failure = runs.value
    .map((each) => each.failure.value)
    .findLast((each) => each?.actions === startedActions.value);
  return {
    isBusy: runs.value.some(({ isRunning }) => isRunning.value),
    status: runs.value.at(-1)?.status.value ?? "",
    problem: failure?.text,
    run,
  };
}

export const hasReport = ({ status, failure }: Run): boolean =>
  status.value !== "" || failure.value !== undefined;

function startRun(place: string, act: Act, title: string | undefined): Run {
  const run: Run = { place, isRunning: signal(true), status: signal(""), failure: signal() };

  function report(status: string): void {
    run.status.value = status;
  }

  function onError(error: unknown): void {
    const reason = describeFailedAction(error);
    const text = title ? `${title}: ${reason}` : reason;
    run.failure.value = { text, actions: startedActions.value };
  }

  act(report)
    .catch(onError)
    .finally(() => {
      run.isRunning.value = false;
    });
  return run;
}

/** Whether a failed write may have taken effect, or may still do so. */
export function mayTakeEffect(error: unknown): boolean {
  if (error instanceof CallError) return error.maybeApplied;
  return isError(error) && mayTakeEffect(error.cause);
}

function describeFailedAction(error: unknown): string {
  const reason = describeError(error);
  return mayTakeEffect(error) ? `The action may still take effect: ${reason}` : reason;
}

/** Replaces the wording of Go: the status before a cancelled watch's reason, and that of a timeout. */
function describeError(error: unknown): string {
  return errorMessage(error)
    .replace(/^rpc error: code = \w+ desc = /, "")
    .replace(deadlineExceeded().message, "the cluster did not respond in time");
}
