// Converts the flags of `quorlet dev` to the options of a cluster.

import type { FormatName } from "../../admin/import/formatNames.ts";
import { ConfigError } from "../../base/configError.ts";
import { isLoopback } from "../../base/loopback.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import { devOnLoopback, isImage } from "../../cluster/container.ts";
import type { ProxyOptions } from "../../cluster/faults/clientProxies.ts";
import { devFlags } from "../../commandLine/catalog/serverFlags.ts";
import { parseLine } from "../../commandLine/flags/serverSyntax.ts";
import { initialRetentionMin, readSites, sharedOptions } from "../serve/sharedOptions.ts";
import { Settings } from "../settings/settings.ts";

type DevSettings = Settings<typeof devFlags>;

/** What to do with the cluster once it has started. */
export interface DevScenario {
  /** The words after `--`. */
  readonly command: readonly string[];
  /** A key of a later file takes precedence. */
  readonly seedFiles: readonly string[];
  readonly seedFormat?: FormatName;
  readonly rttMs: number;
  /** Whether --ui write was given, with which the user may intend to add members. */
  readonly mayAddMembers?: boolean;
  readonly proxies: readonly ProxyOptions[];
  readonly chaosSeed: number | undefined;
  /** The value of --gateway. */
  readonly gatewayPort?: number | undefined;
}

export interface DevConfig extends ClusterOptions {
  readonly scenario: DevScenario;
  readonly warnings: readonly string[];
}

/** @throws {ConfigError} */
export function devConfig(args: readonly string[], environment: NodeJS.ProcessEnv = {}): DevConfig {
  const { flags, command } = splitCommand(args);

  const warnings: string[] = [];
  const line = parseLine(flags, devFlags, (warning) => warnings.push(warning));
  // An unset variable in a script must not select the data in the default directory.
  const empty = (["data-dir", "seed", "proxy", "chaos", "gateway"] as const).find(
    (name) => line.get(name) === "",
  );
  if (empty) throw new ConfigError(`--${empty} must not be empty`);
  const settings = new Settings(devFlags, {}, warnings).withLine(line);

  const isTemporary = command.length > 0;
  const place = settings.firstSet("data-dir", "wal-dir");
  const inMemory = place || settings.isSet("memory") ? settings.bool("memory") : isTemporary;
  if (inMemory && place) throw new ConfigError(`--memory cannot be used with --${place}`);

  const members = settings.integer("members");
  const host = settings.text("host");
  if (isImage(environment) && !isTemporary && !settings.isSet("host")) warnings.push(devOnLoopback);

  const gatewayPort = settings.optionalInteger("gateway", [0, 65_535]);
  const ports = clientPorts(settings, members, isTemporary ? [] : choosePorts(gatewayPort));
  if (gatewayPort && ports.includes(gatewayPort)) {
    throw settings.invalid("gateway", "a port that is not in --client-ports");
  }

  const defaultUi = isLoopback(host) ? "write" : "off";
  return {
    ...sharedOptions(settings),
    ...readSites(settings),
    initialRetentionMin: initialRetentionMin(settings),
    ...(settings.isChanged("max-client-connections") && {
      clientConnectionsMax: settings.integer("max-client-connections"),
    }),
    // Without these flags, an existing data directory keeps the members that it has.
    ...((settings.isSet("members") || settings.isSet("client-ports")) && { members }),
    ...(!inMemory && { dataDir: settings.text("data-dir") }),
    host,
    clientPorts: ports,
    ...(settings.isSet("transport") && { transport: settings.choice("transport") }),
    scenario: { ...readScenario(settings, command), gatewayPort },
    ui: settings.isSet("ui") ? settings.choice("ui") : defaultUi,
    logFormat: "text",
    warnings,
  };
}

/** Separates the flags from the words after `--`. */
export function splitCommand(args: readonly string[]): {
  readonly flags: readonly string[];
  readonly command: readonly string[];
} {
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  return { flags: args.slice(0, end), command: args.slice(end + 1) };
}

/** The longest simulated round trip is half of the election timeout. */
const rttMsMax = 500;

function readScenario(settings: DevSettings, command: readonly string[]): DevScenario {
  const rttMs = parseDuration(settings.text("rtt")) ?? -1;
  if (rttMs < 0 || rttMs > rttMsMax) {
    throw settings.invalid("rtt", `a duration from 0ms to ${rttMsMax}ms`);
  }
  if (settings.isSet("format") && !settings.isSet("seed")) {
    throw new ConfigError("--format requires --seed");
  }

  return {
    command,
    rttMs,
    mayAddMembers: settings.text("ui") === "write",
    seedFiles: settings.optional("seed")?.split(devFlags.seed.separator) ?? [],
    ...(settings.isSet("format") && { seedFormat: settings.choice("format") }),
    proxies: settings.list("proxy").map((text) => parseProxy(settings, text)),
    chaosSeed: settings.optionalInteger("chaos"),
  };
}

function parseProxy(settings: DevSettings, text: string): ProxyOptions {
  const [, name, port = 0] = /^([^:]+)(?::(\d+))?$/.exec(text) ?? [];
  if (name === undefined) throw settings.invalid("proxy", "a list of NAME or NAME:FIRST_PORT");
  return { name, port: Number(port) };
}

/** The ports of etcd's local cluster. Further members get any free port. */
const defaultPorts = [2379, 22379, 32379, 42379, 52379, 62379];
/** The member whose port the gateway has taken uses this one. */
const sparePort = 12379;

const choosePorts = (gatewayPort: number | undefined): readonly number[] =>
  defaultPorts.map((port) => (port === gatewayPort ? sparePort : port));

function clientPorts(
  settings: DevSettings,
  members: number,
  defaults: readonly number[],
): readonly number[] {
  const flag = "client-ports";
  if (!settings.isSet(flag)) return Array.from({ length: members }, (_, i) => defaults[i] ?? 0);

  const text = settings.text(flag);
  const ports = text.split(",").map(Number);
  const isValid = (port: number, i: number): boolean =>
    port === 0 || (port <= 65_535 && ports.indexOf(port) === i);
  if (/^\d+(,\d+)*$/.test(text) && ports.length === members && ports.every(isValid)) return ports;
  throw settings.invalid(
    flag,
    `one distinct port (0 to 65535) per member, and --members is ${members}`,
  );
}
