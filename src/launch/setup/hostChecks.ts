// Finds what would keep the server from starting on this host, before `init` or `join` changes the
// cluster or the stored settings.

import { accessSync, constants, existsSync, statSync } from "node:fs";
import { createServer } from "node:net";
import path from "node:path";
import { errorMessage } from "../../base/builtins.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import { StartError } from "../../base/startError.ts";
import type { Address } from "../../net/address.ts";
import { reportsPortInUse } from "../../net/bindError.ts";
import { type Bound, bindEvery } from "../../net/bindEvery.ts";
import { ipv6First, listenOn } from "../../net/listen.ts";
import type { ListenerMode } from "../../server/host/control.ts";
import { checkOpenFiles } from "../../server/host/openFiles.ts";
import { readUserLimits } from "../../server/host/userLimitsFile.ts";
import { logsIn } from "../../storage/directory/logPlace.ts";
import { printWarning } from "../output/print.ts";
import type { ServeConfig } from "../serve/serve.ts";
import type { SetupLine } from "./setupLine.ts";

interface Listening {
  readonly flag: string;
  readonly at: Address;
}

/**
 * Leaves no file or listener behind.
 * @param isNew whether the member is about to create its data.
 * @throws {StartError} with the flag to change.
 */
export async function checkHost(
  config: ServeConfig,
  line: SetupLine,
  isNew: boolean,
): Promise<void> {
  checkOpenFiles(1);
  const addresses = listAddresses(config, line);
  const ports = addresses.filter(({ at }) => at.path === undefined);
  await checkPorts(ports, config.clients.listeners.reusePort === true);

  const sockets = addresses.filter(({ at }) => at.path !== undefined);
  await checkPaths(config, sockets).catch((cause) => {
    const message = errorMessage(cause);
    if (line.settings.isSet("data-dir")) throw new StartError(message, { cause });

    // Paths from RuntimeDirectory=, LogsDirectory= or LoadCredential= appear when the unit starts.
    printWarning(`${message}; the service will start only if systemd provides this path`);
  });

  if (isNew) await checkStorage(config);
}

async function checkPaths(config: ServeConfig, sockets: readonly Listening[]): Promise<void> {
  await checkPorts(sockets, false);
  checkLogFiles(config);
  await checkInputFiles(config);
}

function listAddresses({ clients, listenPeers }: ServeConfig, { given }: SetupLine): Listening[] {
  const clientFlag = given.has("listen-client-urls") ? "listen-client-urls" : "client-port";
  const peerFlag = given.has("listen-peer-urls") ? "listen-peer-urls" : "peer-port";
  const flags: Record<ListenerMode["serves"], string> = {
    all: clientFlag,
    grpc: clientFlag,
    http: "listen-client-http-urls",
    metrics: "listen-metrics-urls",
  };

  const { main, more = [] } = clients.listeners;
  return [
    { flag: flags[main?.serves ?? "all"], at: clients.listen },
    ...more.map(({ serves, at }) => ({ flag: flags[serves], at })),
    ...listenPeers.map(({ address }) => ({ flag: peerFlag, at: address })),
  ].sort((a, b) => ipv6First(a.at, b.at));
}

/** Holds all addresses at once, which also shows conflicts between the flags. */
async function checkPorts(addresses: readonly Listening[], reusePort: boolean): Promise<void> {
  const held: (Listening & { readonly bound: readonly Bound[] })[] = [];
  try {
    for (const { flag, at } of addresses) {
      try {
        held.push({ flag, at, bound: await bindEvery(at, (one) => bind(one, reusePort)) });
      } catch (cause) {
        const message = errorMessage(cause);
        const own = held.find((other) => other.at.port === at.port && other.at.path === at.path);
        if (own === undefined || !reportsPortInUse(message)) {
          throw new StartError(`--${flag}: ${message}`, { cause });
        }

        // One flag may list an address twice, as with localhost and 127.0.0.1.
        if (own.flag === flag) continue;
        throw new StartError(
          `--${own.flag} and --${flag} must differ, but both use ${at.path ?? `port ${at.port}`}`,
        );
      }
    }
  } finally {
    await Promise.all(held.flatMap(({ bound }) => bound.map((one) => one.close())));
  }
}

async function bind({ host, port, path: file }: Address, reusePort: boolean): Promise<Bound> {
  const server = createServer((socket) => socket.destroy());
  const options = file === undefined ? { host, port, reusePort } : { path: file };
  await listenOn(server, options);
  return { port, close: () => new Promise((resolve) => server.close(() => resolve())) };
}

function checkLogFiles({ log, settings, walDir }: ServeConfig): void {
  const { accessLog, logLevel } = settings;
  const files = logLevel === "silent" ? [] : log.targets.filter((target) => "path" in target);
  for (const { path: file, rotation } of files) {
    checkWritable("log-outputs", file, rotation ? "file with parents" : "file");
  }
  if (accessLog === undefined || accessLog.to === "stdout") return;

  // The server creates these directories before it opens the access log.
  const created = files.filter(({ rotation }) => rotation).map((file) => path.dirname(file.path));
  if (walDir !== undefined) created.push(walDir);
  const parent = path.resolve(accessLog.to, "..") + path.sep;
  const isCreated = created.some((one) => (path.resolve(one) + path.sep).startsWith(parent));
  checkWritable("access-log", accessLog.to, isCreated ? "file with parents" : "file");
}

/** Creates nothing, since a new file in the data directory would count as foreign data. */
function checkWritable(
  flag: string,
  name: string,
  kind: "file" | "file with parents" | "directory",
): void {
  let found = path.resolve(name);
  if (!existsSync(found)) found = path.dirname(found);
  while (kind !== "file" && !existsSync(found)) found = path.dirname(found);

  const needsDirectory = kind === "directory" || found !== path.resolve(name);
  try {
    if (statSync(found).isDirectory() !== needsDirectory) {
      throw new Error(`${found} is ${needsDirectory ? "not a directory" : "a directory"}`);
    }
    accessSync(found, constants.W_OK);
  } catch (cause) {
    throw new StartError(`--${flag}: cannot write ${name}: ${fileErrorReason(cause)}`, { cause });
  }
}

async function checkInputFiles({ settings: { userLimitsFile, auth } }: ServeConfig): Promise<void> {
  if (userLimitsFile !== undefined) readUserLimits(userLimitsFile);
  if (auth?.jwt === undefined) return;

  const { loadJwtTokens } = await import("../../server/host/authOptions.ts");
  loadJwtTokens(auth.jwt);
}

async function checkStorage({ walDir, storeEngine }: ServeConfig): Promise<void> {
  if (walDir !== undefined) {
    checkWritable("wal-dir", walDir, "directory");
    const [found] = await logsIn(walDir);
    if (found !== undefined) {
      throw new StartError(`--wal-dir must be empty for a new member, but ${walDir} has ${found}`);
    }
  }

  const { tryChooseEngine } = await import("../../storage/lmdb/engineChoice.ts");
  const choice = tryChooseEngine({ wanted: storeEngine, found: undefined });
  if ("error" in choice) throw new StartError(choice.error);
}
