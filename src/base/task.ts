// A task of the scheduler or of the state machine: a generator that yields after each bounded step.

/**
 * `next()` runs one step and `return()` cancels the task. A task releases what it holds (revisions,
 * pins, locks) in `finally`, which runs in either case.
 */
export type Task<T = void> = Generator<Wait, T, void>;

/**
 * What a task needs before its next step:
 * - undefined: nothing; it requests another turn at once.
 * - a number: it continues in the next turn, and requests one after that many milliseconds.
 * - a condition: it continues when that holds. Nothing runs between the check and the step.
 */
export type Wait = undefined | number | (() => boolean);

/** Continues in the next turn without requesting one. */
export const nextEvent: Wait = Number.POSITIVE_INFINITY;

/**
 * Runs the first step of a task now.
 * @returns a task for the rest, which begins with that step's wait.
 */
export function started<T>(task: Task<T>): Task<T> {
  const first = task.next();
  return (function* () {
    if (first.done) return first.value;
    yield first.value;
    return yield* task;
  })();
}
