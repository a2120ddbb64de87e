// Finds and runs the command of a line that is neither for a client nor for runServeLine.ts.
import { ConfigError } from "../base/configError.ts";
import { defaultEtcdVersion, type EtcdVersion } from "../base/etcdVersion.ts";
import { ownName } from "../cli/output/printedCommand.ts";
import { release } from "../cli/release.ts";
import { programName } from "../commandLine/clientLine.ts";
import { requestsHelp, requestsVersion, withHelpAsFlag } from "../commandLine/serverLine.ts";
import { devConfig } from "./dev/dev.ts";
import { runDev } from "./dev/run.ts";
import { firstSteps, formatServerHelp } from "./help.ts";
import { fitErrorsToTerminal } from "./output/print.ts";
import { runAsProcess } from "./process.ts";
import { serveWithFlags } from "./runServeLine.ts";
import { hasServerVariables } from "./serve/command.ts";
import { runServe } from "./serve/server.ts";
import { gatherSettings } from "./serve/sources.ts";

/** Scripts that call the program `etcd` read the first line. */
function printVersions(args: readonly string[]): void {
  const lines = [`quorlet Version: ${release()}`, `etcd Version: ${readReportedVersion(args)}`];
  if (programName(process.argv) === "etcd") lines.reverse();
  console.log(lines.join("\n"));
}

/** The version is printed even if the other settings are invalid. */
function readReportedVersion(line: readonly string[]): EtcdVersion {
  const args = line.filter((arg) => !/^--?version$/.test(arg));
  try {
    const settings = gatherSettings({ args, environment: process.env });
    return settings.choice("reported-version");
  } catch (error) {
    if (error instanceof ConfigError) return defaultEtcdVersion;
    throw error;
  }
}

/** @param line the arguments after the name of the program. */
export async function runServer(line: readonly string[]): Promise<void> {
  const args = withHelpAsFlag(line);
  const run = async (): Promise<void> => {
    if (requestsVersion(args)) printVersions(args);
    else if (requestsHelp(args)) process.stdout.write(formatServerHelp(args));
    else await dispatch(args);
  };
  await runAsProcess(run, { isDev: args[0] === "dev" });
}

async function dispatch(args: readonly string[]): Promise<void> {
  const [word, ...rest] = args;
  if (word === undefined && hasServerVariables(process.env)) return serveWithFlags([]);

  // Scripts for etcd, such as its own tests, read the errors of its commands through a terminal.
  if (word !== "gateway") fitErrorsToTerminal();

  if (word === undefined) {
    process.stderr.write(firstSteps(ownName(process.env)));
    process.exitCode = 1;
    return;
  }

  if (word === "__complete") return runBench([word, ...rest.slice(1)]);
  if (word === "bench") return runBench(rest);
  if (word === "dev") return runDevLine(rest);
  if (word === "gateway") return (await import("./gateway/command.ts")).runGateway(rest);

  const { runSetup } = await import("./setup/run.ts");
  const member = await runSetup(word, rest);
  if (member !== undefined) await runServe(member);
}

async function runDevLine(args: readonly string[]): Promise<void> {
  try {
    await runDev(devConfig(args, process.env));
  } catch (error) {
    const { explainMemberCount } = await import("./dev/changedMembers.ts");
    throw explainMemberCount(error, args);
  }
}

/** Loads the benchmark only when it is used. */
async function runBench(args: readonly string[]): Promise<void> {
  const { runBenchCommand } = await import("../../bench/cli.ts");
  await runBenchCommand(args);
}
