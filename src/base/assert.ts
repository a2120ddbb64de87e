// Assertions. Their errors are bugs and are never caught: the member crashes and is restarted.

/** Thrown if the program contradicts itself. */
export class AssertionFailure extends Error {
  override readonly name = "AssertionFailure";
}

/** @throws {AssertionFailure} unless `condition` holds. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message);
}

/**
 * Marks a branch that cannot be reached.
 * @throws {AssertionFailure} always.
 */
export function unreachable(message: string): never {
  throw new AssertionFailure(message);
}
