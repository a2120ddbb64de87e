// Errors at the start of a cluster or member.

/** The start failed; the message is one line for the user. Nothing keeps running. */
export class StartError extends Error {
  override readonly name = "StartError";
}
