// The common features of test runners: a test ends with success or failure, and has its own output.

/** The context of a test: `t` in node:test, the context in Vitest. */
export interface TestContext {
  after?(finish: () => Promise<void>): void;
  onTestFinished?(finish: () => Promise<void>): void;
  /** In node:test, set after the test. */
  readonly passed?: boolean;
  /** In Vitest. */
  readonly task?: { readonly result?: { readonly state: string } };
  diagnostic?(message: string): void;
}

export function atEnd(context: TestContext | undefined, finish: () => Promise<void>): void {
  if (context?.after !== undefined) context.after(finish);
  else context?.onTestFinished?.(finish);
}

export const hasFailed = (context: TestContext | undefined): boolean =>
  context?.passed === false || context?.task?.result?.state === "fail";

/** Prints text in the output of the test. */
export function tellOf(context: TestContext | undefined, text: string): void {
  if (context?.diagnostic !== undefined) {
    for (const line of text.trimEnd().split("\n")) context.diagnostic(line);
    return;
  }
  // Vitest and Jest show it with the running test.
  console.error(text);
}
