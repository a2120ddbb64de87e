// Decides which skipped tests fail a run.

export interface Skip {
  readonly title: string;
  readonly reason: string;
  /** The file that declares the test. */
  readonly path: string;
}

export const expectedSkipsVariable = "QUORLET_EXPECTED_SKIPS";

/**
 * @param expected lines, each with a test file or the start of a reason. Undefined allows every
 *   skip.
 */
export function unexpectedSkips(
  skips: readonly Skip[],
  expected: string | undefined,
): readonly Skip[] {
  if (expected === undefined) return [];
  const lines = expected.split("\n").filter((line) => line !== "");
  return skips.filter(
    ({ path, reason }) => !lines.some((line) => line === path || reason.startsWith(line)),
  );
}
