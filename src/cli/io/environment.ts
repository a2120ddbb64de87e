// The parts of the process that a command uses, so that tests can replace them.
export interface CommandIo {
  readonly environment: NodeJS.ProcessEnv;
  /** The whole input. Do not combine it with `readLine`. */
  readonly input: AsyncIterable<Uint8Array>;

  /** Whether the output goes to a terminal, which supports colours and progress lines. */
  readonly isTerminal: boolean;
  /** Whether the output goes to a regular file that is still empty. */
  readonly isEmptyFile?: boolean;
  /** Whether errors and warnings go to a terminal. */
  readonly isErrorTerminal?: boolean;
  /** The width of the terminal, if known. */
  readonly columns?: number | undefined;
  readonly rows?: number | undefined;

  write(output: string | Uint8Array): void;
  /** Resolves when the reader of the output has caught up. */
  drained?(): Promise<void>;
  /** Writes errors and warnings. */
  writeError(text: string): void;

  /** @returns the next line of the input with its line break; undefined at the end. */
  readLine(): Promise<string | undefined>;
  /**
   * Prints a prompt and reads a line without showing it in the terminal.
   * @returns undefined at the end of the input or if the user cancels.
   */
  promptSecret(prompt: string): Promise<string | undefined>;
  /**
   * Calls the listener for each key pressed in a terminal.
   * @returns a function that removes the listener.
   */
  onKey(listener: (key: string) => void): () => void;

  /**
   * Runs a program with additional environment variables. It shares this command's output.
   *
   * @param stop sends SIGTERM to the program, which is still awaited.
   * @param job makes it the job of `quorlet lock`, whose processes `variables` must identify. The
   *   TTL of the lock is in seconds.
   * @throws {Failure} with the program's exit code if it fails.
   */
  execute(
    command: readonly string[],
    variables: Readonly<Record<string, string>>,
    stop?: AbortSignal,
    job?: { readonly ttl: number },
  ): Promise<void>;
  /**
   * Keeps the input and the open files for a job. Call it before connecting. A signal that aborts
   * `interrupted` before the job starts then ends the process, after the command has returned.
   */
  prepareJob?(): Promise<void>;
  /**
   * Returns a signal that is aborted when the user or the system stops the command. After the first
   * call, the process no longer ends automatically.
   */
  interrupted(): AbortSignal;
  /** Lets the listener write output before a signal ends the process. */
  beforeKill?(listener: () => void): void;
}
