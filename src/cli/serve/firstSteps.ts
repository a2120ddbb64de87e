// The text that `quorlet` prints if it is started without arguments, and the command that users type.

/** @param environment of the process. npm does not put the command into the path of the shell. */
export const ownName = (environment: NodeJS.ProcessEnv): string =>
  environment.npm_command === undefined ? "quorlet" : "npx quorlet";

export function firstSteps(environment: NodeJS.ProcessEnv): string {
  const quorlet = ownName(environment);
  return `No command was given. To start three members on this machine:

  ${quorlet} dev

Then, in another terminal: ${quorlet} put greeting hello. For all commands: ${quorlet} --help
`;
}
