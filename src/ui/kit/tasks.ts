// Hooks for asynchronous work: reads that follow their inputs, and actions that the user starts.
import { useEffect, useMemo, useState } from "preact/hooks";
import { errorMessage } from "../../base/builtins.ts";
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
 */
export function useLoaded<T>(
  load: (signal: AbortSignal, known: T | undefined) => Promise<T>,
  inputs: readonly unknown[],
  againMs?: number,
): Loaded<T> & { readonly reload: () => void } {
  const subject = useMemo(() => Symbol(), inputs);
  const [state, setState] = useState<Loaded<T> & { readonly subject: symbol }>({ subject });
  const [reloads, setReloads] = useState(0);
  const current: Loaded<T> = state.subject === subject ? state : {};

  async function run(signal: AbortSignal): Promise<void> {
    let { value } = current;
    while (!signal.aborted) {
      try {
        value = await load(signal, value);
        if (!signal.aborted) setState({ subject, value });
      } catch (error) {
        if (!signal.aborted) setState({ subject, value, problem: describeError(error) });
      }

      if (againMs === undefined) return;
      do {
        await pause(againMs, signal);
      } while (document.hidden && !signal.aborted);
    }
  }

  useEffect(() => {
    const running = new AbortController();
    void run(running.signal);
    return () => running.abort();
  }, [subject, reloads]);

  return { ...current, reload: () => setReloads((count) => count + 1) };
}

export interface Action {
  readonly isBusy: boolean;
  /** Why the last action failed. */
  readonly problem: string | undefined;
  run(act: () => Promise<unknown>): void;
}

export function useAction(): Action {
  const [running, setRunning] = useState(0);
  const [problem, setProblem] = useState<string>();

  function run(act: () => Promise<unknown>): void {
    setRunning((count) => count + 1);
    setProblem(undefined);
    act()
      .catch((error: unknown) => setProblem(describeError(error)))
      .finally(() => setRunning((count) => count - 1));
  }

  return { isBusy: running > 0, problem, run };
}

/** The reason for a cancelled watch starts with its status, as Go's gRPC formats it. */
function describeError(error: unknown): string {
  return errorMessage(error).replace(/^rpc error: code = \w+ desc = /, "");
}
