// The common features of test runners: a test ends with success or failure, and has its own output.
import type { OptionTable } from "../../client/unknownOptions.ts";

/** The context of a test: `t` in node:test, the context in Vitest. */
export interface TestContext {
  after?(finish: () => Promise<void>): void;
  onTestFinished?(finish: () => Promise<void>): void;
  /** Whether the test has passed. node:test sets it after the test. */
  readonly passed?: boolean;
  /** The test and its result, in Vitest. */
  readonly task?: { readonly result?: { readonly state: string } };
  diagnostic?(message: string): void;
}

export function atEnd(context: TestContext | undefined, finish: () => Promise<void>): void {
  if (context?.after !== undefined) context.after(finish);
  else context?.onTestFinished?.(finish);
}

/**
 * Gives a test a context in runners that have none, such as Jest:
 * `test("fails over", withContext(async (t) => …))`.
 */
export function withContext(
  run: (context: TestContext) => Promise<void> | void,
): () => Promise<void> {
  return async () => {
    const cleanups: (() => Promise<void>)[] = [];
    const errors: unknown[] = [];
    const context = { passed: true, after: (finish: () => Promise<void>) => cleanups.push(finish) };
    const attempt = async (step: () => Promise<void> | void): Promise<void> => {
      try {
        await step();
      } catch (error) {
        errors.push(error);
        context.passed = false;
      }
    };

    await attempt(() => run(context));
    // Cleanups run in reverse order, so that a key space closes before its cluster.
    for (const cleanup of cleanups.toReversed()) await attempt(cleanup);
    if (errors.length > 0) throw errors[0];
  };
}

export const hasFailed = (context: TestContext | undefined): boolean =>
  context?.passed === false || context?.task?.result?.state === "fail";

/** Prints text in the output of the test. */
export function printInTest(context: TestContext | undefined, text: string): void {
  if (context?.diagnostic !== undefined) {
    for (const line of text.trimEnd().split("\n")) context.diagnostic(line);
    return;
  }
  // Vitest and Jest show it with the running test.
  console.error(text);
}

/** @throws {TypeError} if options were passed in place of the test context. */
export function checkContext(
  method: string,
  context: TestContext | undefined,
  options: OptionTable,
): void {
  if (!context || context.after !== undefined || context.onTestFinished !== undefined) return;
  if (!Object.keys(context).some((name) => Object.hasOwn(options, name))) return;

  throw new TypeError(
    `${method}: the first argument must be the test context; did you mean ${method}(undefined, options)?`,
  );
}
