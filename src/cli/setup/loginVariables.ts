// The output of `credentials NAME` and `credentials env`, which a shell evaluates.
import { shellWord } from "../../base/text/shellWord.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { usageError } from "../flags/serverSyntax.ts";
import { variableOf } from "../globals.ts";

/** No socket can exist below /dev/null. */
const noEndpoint = "unix:///dev/null/quorlet-credentials-failed";

/** @param endpoints replace those that the directory lists. */
export function printVariables(directory: string, endpoints?: string): void {
  // After an unset variable in a script, these would select the working directory or the default endpoint.
  if (directory === "") throw usageError("DIR must not be empty");
  if (endpoints === "") throw usageError("--endpoints must not be empty");
  printExports(directoryFlags(directory, endpoints));
}

/**
 * `eval` succeeds if it receives nothing, and later commands would then use the default endpoint or
 * an earlier login. This makes `eval` fail, and those commands too.
 */
export function printFailedLogin(): void {
  if (process.stdout.isTTY) return;
  printExports({ endpoints: noEndpoint, "discovery-srv": "" });
  process.stdout.write("false\n");
}

/** Whether this shell has evaluated the output of `printFailedLogin`. */
export const hasFailedLogin = (environment: NodeJS.ProcessEnv): boolean =>
  environment.ETCDCTL_ENDPOINTS === noEndpoint;

function printExports(flags: Readonly<Record<string, string>>): void {
  for (const [flag, value] of Object.entries(flags))
    process.stdout.write(`export ${variableOf(flag)}=${shellWord(value)}\n`);
}
