// Finds the command of a line that is not for a client, runs it, and reports its errors.
import { readFileSync } from "node:fs";
import { ConfigError } from "../base/configError.ts";
import { defaultEtcdVersion, type EtcdVersion } from "../base/etcdVersion.ts";
import { FileError } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import { explainHangup } from "../cli/io/hangup.ts";
import { ownName } from "../cli/output/printedCommand.ts";
import { release } from "../cli/release.ts";
import type { serverCommands } from "../commandLine/catalog/serverCommands.ts";
import type { SetupName } from "../commandLine/catalog/setupCommands.ts";
import { programName } from "../commandLine/clientLine.ts";
import { hideSecrets } from "../commandLine/processName.ts";
import { reportsPortInUse } from "../net/bindError.ts";
import { DataDirError } from "../storage/directory/dataDirError.ts";
import { devConfig } from "./dev/dev.ts";
import { runDev } from "./dev/run.ts";
import { firstSteps, formatServerHelp } from "./help.ts";
import { fitErrorsToTerminal, printError, printWarning } from "./output/print.ts";
import { requestsHelp, requestsVersion, serverCommand, withHelpAsFlag } from "./serve/command.ts";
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
    const settings = gatherSettings({ args, environment: process.env, readFile: readFileSync });
    return settings.choice("reported-version");
  } catch (error) {
    if (error instanceof ConfigError) return defaultEtcdVersion;
    throw error;
  }
}

/** @param line the arguments after the name of the program. */
export async function runServer(line: readonly string[]): Promise<void> {
  explainHangup(printWarning);
  hideSecrets();
  const isPlainEtcd = line.length === 0 && programName(process.argv) === "etcd";
  const args = isPlainEtcd ? ["serve"] : withHelpAsFlag(line);
  // Continue if the reader of the output has exited.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);

  const isDev = args[0] === "dev";
  try {
    if (requestsVersion(args)) printVersions(args);
    else if (requestsHelp(args)) process.stdout.write(formatServerHelp(args));
    else await dispatch(args);
  } catch (error) {
    if (
      error instanceof StartError ||
      error instanceof ConfigError ||
      error instanceof DataDirError ||
      error instanceof FileError
    ) {
      // etcd has another text for this error, so none of its scripts reads this one.
      if (reportsPortInUse(error.message)) fitErrorsToTerminal();
      printError(error.message);
      // Only the server imitates the exit codes of etcd.
      process.exit(error instanceof ConfigError && !isDev ? error.exitCode : 1);
    }
    throw error;
  }
}

type FirstWord<Name> = Name extends `${infer Word} ${string}` ? Word : Name;
type Handler = (args: readonly string[]) => Promise<void>;

/** `serve` is selected by `serverCommand`, since its name is optional. */
const handlers: Readonly<Record<string, Handler>> = {
  dev: (args) => runDev(devConfig(args, process.env)),
  bench: runBench,
  gateway: async (args) => (await import("./gateway/command.ts")).runGateway(args),
} satisfies Record<FirstWord<Exclude<keyof typeof serverCommands, SetupName | "serve">>, Handler>;

async function dispatch(args: readonly string[]): Promise<void> {
  const [word, ...rest] = args;
  const server = serverCommand(args, process.env);
  if (server !== undefined) return runServe(server);

  // Scripts for etcd, such as its own tests, read the errors of its commands through a terminal.
  if (word !== "gateway") fitErrorsToTerminal();

  if (word === undefined) {
    process.stderr.write(firstSteps(ownName(process.env)));
    process.exitCode = 1;
    return;
  }

  if (word === "__complete") return runBench([word, ...rest.slice(1)]);
  const handler = handlers[word];
  if (handler !== undefined) return handler(rest);

  const { runSetup } = await import("./setup/run.ts");
  const member = await runSetup(word, rest);
  if (member !== undefined) await runServe(member);
}

/** Loads the benchmark only when it is used. */
async function runBench(args: readonly string[]): Promise<void> {
  const { runBenchCommand } = await import("../../bench/cli.ts");
  await runBenchCommand(args);
}
