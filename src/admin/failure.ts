// Errors that end a command, with their exit codes.

/** The exit codes are etcdctl's, since scripts check them. */
export const ExitCode = {
  success: 0,
  error: 1,
  badConnection: 2,
  invalidInput: 3,
  badFeature: 4,
  interrupted: 5,
  io: 6,
  /** etcdctl lacks this code, which only `increment` uses. */
  maxExceeded: 7,
  badArguments: 128,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Ends the command. The message, if any, is printed after "Error: ". */
export class Failure extends Error {
  override readonly name = "Failure";
  /** This can be any number, since a command may pass on the exit code of a child process. */
  readonly exitCode: number;

  constructor(message: string, exitCode: number = ExitCode.error, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

export const badArguments = (message: string): Failure =>
  new Failure(message, ExitCode.badArguments);

export const badFeature = (message: string): Failure => new Failure(message, ExitCode.badFeature);

/** @throws {Failure} with `message` unless there is exactly one argument. */
export function onlyArgument([word, ...more]: readonly string[], message: string): string {
  if (word === undefined || more.length > 0) throw badArguments(message);
  return word;
}
