// The output of `credentials NAME` and `credentials env`, which a shell evaluates.

import { shellWord } from "../../base/text/shellWord.ts";
import { toEtcdctlVariable } from "../../cli/globals.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { withTunnelsLast } from "../../net/tunnelUrl.ts";

/** No socket can exist below /dev/null. */
const noEndpoint = "unix:///dev/null/quorlet-credentials-failed";
const failedFlags = { endpoints: noEndpoint, "discovery-srv": "" };
/** This variable is empty, or holds the values that a failed login has replaced, as "?QUERY". */
const replacedVariable = "QUORLET_BEFORE_LOGIN";

/** @param endpoints replace those that the directory lists. */
export function printVariables(directory: string, endpoints?: string): void {
  // In a script with an unset variable, these would select the working directory or the default
  // endpoint.
  if (directory === "") throw usageError("DIR must not be empty");
  if (endpoints === "") throw usageError("--endpoints must not be empty");

  const flags = directoryFlags(directory, endpoints);
  printExports({ ...flags, endpoints: endpoints ?? withTunnelsLast(flags.endpoints) });
}

/**
 * `eval` succeeds if it receives nothing, and later commands would then use the default endpoint or
 * an earlier login. This makes `eval` fail, and those commands too.
 *
 * @param source the variables that selected the login's cluster; undefined if its arguments did.
 */
export function printFailedLogin(source: NodeJS.ProcessEnv | undefined): void {
  if (process.stdout.isTTY) return;
  // After an earlier attempt, the shell has the record already.
  if (source === undefined || !hasFailedLogin(source)) printReplaced(source);
  printExports(failedFlags);
  process.stdout.write("false\n");
}

function printReplaced(source: NodeJS.ProcessEnv | undefined): void {
  const replaced = new URLSearchParams();
  for (const flag of Object.keys(failedFlags)) {
    const value = source?.[toEtcdctlVariable(flag)];
    if (value !== undefined) replaced.set(flag, value);
  }

  const query = source ? `?${replaced}` : "";
  process.stdout.write(`export ${replacedVariable}=${shellWord(query)};\n`);
  if (!source?.ETCDCTL_ENDPOINTS) return;

  // Endpoints that were set only for this command must not receive the shell's password later.
  const shellHasEndpoints = `test "$(printenv ETCDCTL_ENDPOINTS)" = ${shellWord(source.ETCDCTL_ENDPOINTS)}`;
  process.stdout.write(`${shellHasEndpoints} || export ${replacedVariable}='';\n`);
}

/**
 * Restores the variables that selected the cluster of a failed login, so that it can be repeated.
 */
export function undoFailedLogin(environment: NodeJS.ProcessEnv): void {
  const text = environment[replacedVariable];
  if (!text || !hasFailedLogin(environment)) return;

  const replaced = new URLSearchParams(text);
  for (const flag of Object.keys(failedFlags)) {
    const value = replaced.get(flag);
    if (value === null) delete environment[toEtcdctlVariable(flag)];
    else environment[toEtcdctlVariable(flag)] = value;
  }
}

/** Whether this shell has evaluated the output of `printFailedLogin`. */
export const hasFailedLogin = (environment: NodeJS.ProcessEnv): boolean =>
  environment.ETCDCTL_ENDPOINTS === noEndpoint;

function printExports(flags: Readonly<Record<string, string>>): void {
  for (const [flag, value] of Object.entries(flags)) {
    process.stdout.write(`export ${toEtcdctlVariable(flag)}=${shellWord(value)}\n`);
  }
}
