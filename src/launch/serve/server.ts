// The command `serve`: starts one member, prints its state and stops it in order.

import { errorMessage } from "../../base/builtins.ts";
import { orStartError } from "../../base/startError.ts";
import { isImage, memberOnLoopback, thisContainer } from "../../cluster/container.ts";
import { hasAllInitialMembers } from "../../cluster/identity.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import { servingStatus } from "../../cluster/serviceManager.ts";
import { SoloMember, type SoloOptions } from "../../cluster/solo.ts";
import { setDefaultProxy } from "../../net/proxyRules.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import { RotatedFile } from "../../telemetry/logFile.ts";
import { LogWriter } from "../../telemetry/logWriter.ts";
import { chooseDirectories } from "../image/directories.ts";
import { withHealthSocket } from "../image/healthSocket.ts";
import {
  printAsJson,
  printError,
  printInfo,
  printReady,
  printWarning,
  table,
} from "../output/print.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { withStoredCertificates } from "./autoTls.ts";
import { bitnamiWarnings, checkBitnamiVolume } from "./bitnami.ts";
import { bootstrap, type Server } from "./bootstrap.ts";
import type { ServerCommand } from "./command.ts";
import { manageFreedMemory } from "./freedMemory.ts";
import { preferTextAtTerminal } from "./logging.ts";
import type { SecuredMember } from "./securedMember.ts";
import { resolveDataDir, type ServeConfig, serveConfig } from "./serve.ts";
import { printNotice, setUpServerProcess } from "./serverProcess.ts";

export async function runServe(command: ServerCommand): Promise<void> {
  const { finishSetup } = command;
  const environment = process.env;
  const container = isImage(environment) ? thisContainer() : undefined;
  // init and join have already prepared their directory.
  const isNamed = command.settings.isSet("data-dir") || finishSetup !== undefined;
  const placed = container && (await chooseDirectories(command.settings, container));
  const { secured, settings } = await openSecured(placed ?? command.settings);

  const chosen = finishSetup === undefined ? settings : preferTextAtTerminal(settings);
  const config = serveConfig(chosen, { environment, isInUse, isEnrolled: secured !== undefined });
  setDefaultProxy(config.settings.proxy);
  checkBitnamiVolume(config, { isNamed, container });

  if (config.log.format === "json" && finishSetup === undefined) printAsJson();
  for (const warning of config.warnings) printWarning(warning);
  for (const warning of bitnamiWarnings(settings, environment)) printWarning(warning);
  if (container && !settings.isSet("listen-client-urls")) printWarning(memberOnLoopback);

  const server = setUpServerProcess();
  const { signal } = server.shutdown;
  const prepared = await secured?.prepare(config, signal).catch((error): undefined => {
    if (!signal.aborted) throw error;
  });
  if (signal.aborted) return;

  const planned = secured?.planned ?? (await bootstrap(config, server));
  if (planned === undefined) return;

  const log = openLog(config, server);
  const options: SoloOptions = {
    seed: planned.seed,
    self: planned.self,
    dataDir: config.dataDir,
    ...(config.walDir !== undefined && { walDir: config.walDir }),
    storeEngine: config.storeEngine,

    listenPeers: config.listenPeers.map(({ address, isTls }) => ({ ...address, isTls })),
    ...(await withStoredCertificates(config)),
    enrollment: prepared?.enrollment,
    listenClient: config.clients.listen,
    clientUrls: config.advertiseClientUrls,

    // A member of `init` or `join` adds its own rules for membership changes to the settings.
    settings: prepared?.settings ?? config.settings,
    forceAlone: config.forceAlone === true,
    isForceConfigured: server.manager !== undefined || !settings.isFromFlag("force-new-cluster"),
    ...(log && { newLogFeed: () => log.feed() }),
  };
  await runSolo({ ...server, ...command, secured }, options);
}

/** Completes the settings if the data directory belongs to `init` or `join`. */
async function openSecured(
  settings: ServeSettings,
): Promise<{ readonly secured?: SecuredMember; readonly settings: ServeSettings }> {
  const dataDir = resolveDataDir(settings);
  if (!(await isSecured(dataDir))) return { settings };

  const { SecuredMember } = await import("./securedMember.ts");
  // The default depends on the name, which the stored settings replace.
  return SecuredMember.open(dataDir, settings.with("data-dir", dataDir));
}

/** @throws {StartError} if a log file cannot be written. */
function openLog({ log, settings }: ServeConfig, { shutdown }: Server): LogWriter | undefined {
  if (settings.logLevel === "silent") return undefined;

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
  return writer;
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

type SoloServer = Server & ServerCommand & { readonly secured: SecuredMember | undefined };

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
      printNotice(notice);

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
