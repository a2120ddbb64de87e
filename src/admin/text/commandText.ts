/**
 * Builds a command that is printed for the user to run.
 * @param name the name of a row in the tree of commands.
 */
export type CommandText = (name: string, ...args: readonly string[]) => string;
