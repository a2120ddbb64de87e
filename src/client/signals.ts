// Listens to abort signals. A program may pass one signal to thousands of calls, and Node warns
// about a signal with more than ten listeners, so the client adds only one to each.

interface Subscription {
  readonly listeners: Set<() => void>;
  readonly dispatch: () => void;
}

const subscriptions = new WeakMap<AbortSignal, Subscription>();
const nothing = (): void => {};

/**
 * Calls the listener when the signal aborts, but not if it has already aborted.
 * @returns a function that removes the listener.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal) return nothing;
  const { listeners, dispatch } = subscriptions.get(signal) ?? subscribe(signal);
  listeners.add(listener);

  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    subscriptions.delete(signal);
    signal.removeEventListener("abort", dispatch);
  };
}

function subscribe(signal: AbortSignal): Subscription {
  const listeners = new Set<() => void>();
  const dispatch = (): void => {
    for (const listener of listeners) listener();
  };
  signal.addEventListener("abort", dispatch, { once: true });
  const subscription = { listeners, dispatch };
  subscriptions.set(signal, subscription);
  return subscription;
}

/** A signal that aborts with the first of the given ones. `dispose` stops listening to them. */
export function anyOf(signals: readonly (AbortSignal | undefined)[]): {
  readonly signal: AbortSignal;
  dispose(): void;
} {
  const controller = new AbortController();
  const abort = (): void => controller.abort(signals.find((signal) => signal?.aborted)?.reason);
  const stops = signals.map((signal) => onAbort(signal, abort));
  if (signals.some((signal) => signal?.aborted)) abort();

  return {
    signal: controller.signal,
    dispose: () => {
      for (const stop of stops) stop();
    },
  };
}
