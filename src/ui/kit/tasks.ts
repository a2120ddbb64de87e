// Hooks for asynchronous work: reads that follow their inputs, and actions that the user starts.
import { signal } from "@preact/signals";
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import { errorMessage, isError } from "../../base/builtins.ts";
import { CallError } from "../../client/callError.ts";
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

  function reload(): Promise<void> {
    setReloads((count) => count + 1);
    return new Promise((resolve) => waiters.push(resolve));
  }

  return { ...current, reload };
}

export interface Action {
  readonly isBusy: boolean;
  /** Why the last action failed. */
  readonly problem: string | undefined;
  /** @param title names the action in its error, which may appear after the subject has changed. */
  run(act: () => Promise<unknown>, title?: string): void;
}

/** Counts the actions that the user has started anywhere on the page. */
const startedActions = signal(0);

/** @param subject what the actions concern. A change of it, or any later action, ends an error. */
export function useAction(subject?: unknown): Action {
  const [running, setRunning] = useState(0);
  const [failure, setFailure] = useState<{ readonly text: string; readonly actions: number }>();
  useLayoutEffect(() => setFailure(undefined), [subject]);

  function onError(error: unknown, title: string | undefined): void {
    const reason = describeFailedAction(error);
    setFailure({ text: title ? `${title}: ${reason}` : reason, actions: startedActions.value });
  }

  function run(act: () => Promise<unknown>, title?: string): void {
    startedActions.value++;
    setRunning((count) => count + 1);
    act()
      .catch((error) => onError(error, title))
      .finally(() => setRunning((count) => count - 1));
  }

  const problem = failure?.actions === startedActions.value ? failure.text : undefined;
  return { isBusy: running > 0, problem, run };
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

/** The reason for a cancelled watch starts with its status, as Go's gRPC formats it. */
function describeError(error: unknown): string {
  return errorMessage(error).replace(/^rpc error: code = \w+ desc = /, "");
}
