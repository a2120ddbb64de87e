// The command that runs members: reads the settings, starts the cluster, prints its state and stops
// everything in order.

import { readFileSync } from "node:fs";
import { errorMessage } from "../../base/builtins.ts";
import { ConfigError } from "../../base/configError.ts";
import { defaultEtcdVersion, type EtcdVersion } from "../../base/etcdVersion.ts";
import { FileError } from "../../base/fileError.ts";
import { orStartError, StartError } from "../../base/startError.ts";
import { explainHangup } from "../../cli/io/hangup.ts";
import { ownName } from "../../cli/output/printedCommand.ts";
import { release } from "../../cli/release.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import type { ClusterOptions, MemberNotice } from "../../cluster/clusterOptions.ts";
import { isImage, thisContainer } from "../../cluster/container.ts";
import { hasAllInitialMembers } from "../../cluster/identity.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import { findServiceManager, servingStatus } from "../../cluster/serviceManager.ts";
import { GracefulShutdown } from "../../cluster/shutdownSignals.ts";
import { SoloMember, type SoloOptions } from "../../cluster/solo.ts";
import type { serverCommands } from "../../commandLine/catalog/serverCommands.ts";
import type { SetupName } from "../../commandLine/catalog/setupCommands.ts";
import { programName } from "../../commandLine/clientLine.ts";
import { hideSecrets, nameProcess } from "../../commandLine/processName.ts";
import { reportsPortInUse } from "../../net/bindError.ts";
import { setDefaultProxy } from "../../net/proxyRules.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { RotatedFile } from "../../telemetry/logFile.ts";
import { LogWriter } from "../../telemetry/logWriter.ts";
import { requestLogReopen } from "../../telemetry/reopen.ts";
import { type DevConfig, devConfig } from "../dev/dev.ts";
import { firstSteps, formatServerHelp } from "../help.ts";
import { chooseDirectories, withoutImageDefault } from "../image/directories.ts";
import { admittingCheck, forwardHealthSocket, withHealthSocket } from "../image/healthSocket.ts";
import { memberOnLoopback } from "../image/warnings.ts";
import {
  fitErrorsToTerminal,
  printAsJson,
  printError,
  printInfo,
  printReady,
  printWarning,
  table,
} from "../output/print.ts";
import { gatherSettings, type Settings } from "../settings/settings.ts";
import { withStoredCertificates } from "./autoTls.ts";
import { bitnamiWarnings, checkBitnamiVolume } from "./bitnami.ts";
import { bootstrap, type Server } from "./bootstrap.ts";
import {
  requestsHelp,
  requestsVersion,
  type ServerCommand,
  serverCommand,
  withHelpAsFlag,
} from "./command.ts";
import { manageFreedMemory } from "./freedMemory.ts";
import { preferTextAtTerminal } from "./logging.ts";
import type { SecuredMember } from "./securedMember.ts";
import { resolveDataDir, type ServeConfig, serveConfig } from "./serve.ts";

async function runDev({ warnings, scenario, ...config }: DevConfig): Promise<void> {
  for (const warning of warnings) printError(warning);
  if (scenario.command.length > 0) {
    const { runWithCluster } = await import("../dev/devCommand.ts");
    process.exitCode = await runWithCluster(config, scenario, printError);
    return;
  }

  const { startDev } = await import("../dev/devCluster.ts");
  const { manager, shutdown } = setUpServerProcess();
  const exitIfAllFailed = async (): Promise<void> => {
    // The process also exits if the other members were killed.
    process.exitCode = 1;
    const { cluster } = (await starting.catch(() => undefined)) ?? {};
    if (cluster?.members.every(({ state }) => state === "failed")) {
      await cluster.close().finally(() => shutdown.exit());
    }
  };

  const starting = startDev(
    {
      ...admittingCheck(config),
      onMember: (notice) => {
        report(notice);
        if (notice.kind === "failed") void exitIfAllFailed();
      },
      onWaiting: (awaited) => manager?.starting(awaited),
      signal: shutdown.signal,
    },
    scenario,
    printInfo,
  );

  shutdown.closes(async () => {
    const { cluster } = (await starting.catch(() => undefined)) ?? {};
    await cluster?.drain();
    await cluster?.close();
  });

  try {
    const { cluster, gateway } = await starting;
    manageFreedMemory(config.memoryBudgetBytes, printWarning);
    forwardHealthSocket(gateway ?? cluster.endpoints[0] ?? "");
    printCluster(cluster, gateway, config);
    manager?.ready(`${servingStatus} at ${cluster.endpoints.join()}`);
  } catch (error) {
    if (!shutdown.signal.aborted) throw error;
  }
}

async function runServe({ finishSetup, beforeStop, ...command }: ServerCommand): Promise<void> {
  const environment = withoutImageDefault(command.environment);
  const sources = { ...command, environment, readFile: readFileSync, isInUse };
  const settings = gatherSettings(sources);
  const container = isImage(environment) ? thisContainer() : undefined;
  // init and join have already prepared their directory.
  const isNamed = settings.isSet("data-dir") || finishSetup !== undefined;
  if (container) await chooseDirectories(settings, container);
  const secured = await openSecured(settings);
  if (finishSetup !== undefined) preferTextAtTerminal(settings);

  const config = serveConfig(sources, settings);
  setDefaultProxy(config.settings.proxy);
  checkBitnamiVolume(config, { isNamed, container });

  if (config.log.format === "json" && finishSetup === undefined) printAsJson();
  for (const warning of config.warnings) printWarning(warning);
  for (const warning of bitnamiWarnings(settings, environment)) printWarning(warning);
  if (isImage(environment) && !settings.isSet("listen-client-urls")) printWarning(memberOnLoopback);

  const server = setUpServerProcess();
  const { signal } = server.shutdown;
  const prepared = await secured?.prepare(config, signal).catch((error): undefined => {
    if (!signal.aborted) throw error;
  });
  if (signal.aborted) return;

  const planned = secured?.planned ?? (await bootstrap(config, server));
  if (planned === undefined) return;

  const { newLogFeed } = logFeeds(config, server);
  const isForceConfigured =
    server.manager !== undefined || !settings.isFromFlag("force-new-cluster");
  const { listeners, peerTls } = await withStoredCertificates(config);

  const options: SoloOptions = {
    seed: planned.seed,
    self: planned.self,
    dataDir: config.dataDir,
    ...(config.walDir !== undefined && { walDir: config.walDir }),
    storeEngine: config.storeEngine,

    listenPeers: config.listenPeers.map(({ address, isTls }) => ({ ...address, isTls })),
    peerTls,
    enrollment: prepared?.enrollment,
    listenClient: config.clients.listen,
    ...(listeners && { listeners }),
    clientUrls: config.advertiseClientUrls,

    // A member of `init` or `join` adds its own rules for membership changes to the settings.
    settings: prepared?.settings ?? config.settings,
    forceAlone: config.forceAlone === true,
    isForceConfigured,
    ...(newLogFeed && { newLogFeed }),
  };
  await runSolo({ ...server, secured, finishSetup, beforeStop }, options);
}

/** Completes the settings if the data directory belongs to `init` or `join`. */
async function openSecured(settings: Settings): Promise<SecuredMember | undefined> {
  const dataDir = resolveDataDir(settings);
  if (!(await isSecured(dataDir))) return undefined;

  // The default depends on the name, which the stored settings replace.
  settings.set("data-dir", { text: dataDir, source: settings.sourceOf("data-dir") });
  const { SecuredMember } = await import("./securedMember.ts");
  return SecuredMember.open(dataDir, settings);
}

/** @throws {StartError} if a log file cannot be written. */
function logFeeds(
  { log, settings }: ServeConfig,
  { shutdown }: Server,
): Pick<SoloOptions, "newLogFeed"> {
  if (settings.logLevel === "silent") return {};

  for (const target of log.targets) {
    if (!("path" in target)) continue;
    orStartError("the log cannot be written", () =>
      RotatedFile.check(target.path, target.rotation),
    );
  }

  const writer = new LogWriter(log);
  process.on("SIGUSR1", () => writer.reopenFiles());
  shutdown.beforeExit = () => writer.stop();
  process.on("exit", () => writer.flush());
  return { newLogFeed: () => writer.feed() };
}

/**
 * @throws {StartError} if the working directory was removed, since Node cannot start threads there.
 */
function setUpServerProcess(): Server {
  try {
    process.cwd();
  } catch (error) {
    const reason = "the working directory no longer exists: change to another directory and retry";
    throw new StartError(reason, { cause: error });
  }

  nameProcess();
  process.on("SIGUSR1", requestLogReopen);
  const manager = findServiceManager(process.env, { onWarning: printError });
  return { manager, shutdown: new GracefulShutdown(manager) };
}

/**
 * Longest wait for a leader before the start is reported as complete, as in etcd 3.6. This may be
 * the first of several members that are started one after the other.
 */
const leaderWaitMsMax = 5_000;

/**
 * EX_CONFIG, after which the unit does not restart the member. Two members that kept restarting
 * would form a quorum with outdated data as soon as the peer to which they gave way is down.
 */
const excludedStatus = 78;

interface SoloServer extends Server {
  readonly secured: SecuredMember | undefined;
  readonly finishSetup: ServerCommand["finishSetup"];
  readonly beforeStop: ServerCommand["beforeStop"];
}

async function runSolo(server: SoloServer, options: SoloOptions): Promise<void> {
  const { manager, shutdown, secured, finishSetup } = server;
  // The allocator of @node-rs/crc32 would take a huge page of 2 MiB for a few bytes. `dev` does not
  // set this variable, because a user's command would inherit it.
  process.env.MIMALLOC_EAGER_COMMIT ??= "0";

  const waiting = describeWait(options);
  const member = new SoloMember({
    ...options,
    listeners: withHealthSocket(options.listeners ?? {}),
    onWaiting: (awaited) => manager?.starting(awaited),
    onMember: (notice) => {
      report(notice);

      const { kind } = notice;
      const status = member.isExcluded ? excludedStatus : 1;
      // Exit, so that a service manager notices the failure.
      if (kind === "failed") void member.close().then(() => shutdown.exit(status));
      // Exit without an error, so that the member is not restarted.
      if (kind === "removed") {
        void member
          .close()
          .then(() => secured?.onRemoved())
          .then(() => shutdown.exit());
      }
    },
  });

  shutdown.closes(async () => {
    if (server.beforeStop) await server.beforeStop();
    await member.close();
  });

  try {
    await member.start();
    manageFreedMemory(options.settings?.memoryBudgetBytes, printWarning);
    await secured?.onStarted();
    printMember(member, options, waiting);
    await member.acceptsClients();

    const timer = setTimeout(() => manager?.ready(waiting), leaderWaitMsMax);
    const nextSteps = await member
      .leaderKnown()
      .then(() => secured?.untilReady())
      .then(() => finishSetup?.())
      .finally(() => clearTimeout(timer));

    member.logReady();
    printReady(member.clientUrls.join().replace(/(?<=^|,)http:\/\//g, ""), nextSteps);
    manager?.ready(`${servingStatus} at ${member.clientUrls.join()}`);
  } catch (error) {
    if (shutdown.signal.aborted || member.failed) return;
    await shutdown.beforeExit();
    if (!member.isExcluded) throw error;
    printError(errorMessage(error));
    process.exit(excludedStatus);
  }
}

/** Loads the benchmark only when it is used. */
async function runBench(args: readonly string[]): Promise<void> {
  const { runBenchCommand } = await import("../../../bench/cli.ts");
  await runBenchCommand(args);
}

function printMember({ clientUrls }: SoloMember, options: SoloOptions, waiting: string): void {
  const { self, dataDir } = options;
  const { name, id, peerUrls } = self;
  printInfo(
    table([
      ["NAME", "ID", "PEER URL", "CLIENT URL"],
      [name, id.toString(16), peerUrls.join(), clientUrls.join()],
    ]),
  );

  printInfo("");
  printInfo(`Data: ${dataDir}`);
  const pageUrl = clientUrls.find((url) => !isTunnelUrl(url));
  if (options.listeners?.ui !== undefined && pageUrl) printInfo(`Dashboard: ${pageUrl}/ui/`);
  printInfo(waiting);
  printInfo("");
}

/** Must be called before the member creates its data directory. */
function describeWait({ self, seed, dataDir, forceAlone }: SoloOptions): string {
  if (forceAlone === true) return "Continuing alone: all other members are removed.";
  if (self.joined === true) return "Joining the cluster and waiting for a leader.";
  if (!hasAllInitialMembers(seed)) return "Waiting for a leader.";
  // The seed lists the initial members, which may have changed since.
  if (isInUse(dataDir)) return "Waiting for a leader: a majority of the members must be running.";
  const voters = Math.max(1, seed.members.length);
  return `Waiting for a leader: ${majorityOf(voters)} of ${voters} members must be running.`;
}

function printCluster(
  cluster: Cluster,
  gateway: string | undefined,
  { dataDir, ui, transport }: ClusterOptions,
): void {
  const rows = cluster.members.map(({ name, id, peerUrl, endpoint, role }) => {
    const row = [name, id.toString(16)];
    if (transport === "ws") row.push(peerUrl ?? "");
    row.push(`http://${endpoint}`, role);
    return row;
  });
  const peerColumn = transport === "ws" ? ["PEER URL"] : [];
  printInfo(table([["NAME", "ID", ...peerColumn, "CLIENT URL", "ROLE"], ...rows]));
  printInfo("");

  printInfo(
    dataDir === undefined ? "Data: in memory (lost when this process exits)." : `Data: ${dataDir}`,
  );
  printInfo("All members run in this process. In production, run one member per host.");
  const endpoints = cluster.endpoints.join();
  if (gateway !== undefined) printInfo(`Gateway: ${gateway} (one address for all members)`);
  if (ui !== "off") printInfo(`Dashboard: http://${gateway ?? cluster.endpoints[0]}/ui/`);
  printInfo(`Try: ${ownName(process.env)} put greeting hello --endpoints ${gateway ?? endpoints}`);
  printInfo("");
  printReady(endpoints);
}

function report({ name, kind, reason }: MemberNotice): void {
  if (kind === "serving") {
    printInfo(`member ${name} is serving again`);
  } else if (kind === "removed") {
    printError(`member ${name} is no longer in the cluster: ${reason}`);
  } else {
    const state = kind === "down" ? "is down" : "has failed and will not be restarted";
    printError(`member ${name} ${state}: ${reason}`);
  }
}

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
  explainHangup();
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
  gateway: async (args) => (await import("../gateway/command.ts")).runGateway(args),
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

  const { runSetup } = await import("../setup/run.ts");
  const member = await runSetup(word, rest);
  if (member !== undefined) await runServe(member);
}
