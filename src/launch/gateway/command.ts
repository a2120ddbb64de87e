// The command `gateway start`.
import { keepYoungGenerationSmall } from "../../base/v8Flags.ts";
import { findServiceManager } from "../../cluster/serviceManager.ts";
import { GracefulShutdown } from "../../cluster/shutdownSignals.ts";
import { gatewayFlags, observerFlags } from "../../commandLine/catalog/gatewayFlags.ts";
import { flagNames } from "../../commandLine/flags/serverFlag.ts";
import { parseLine, splitOperands, usageError } from "../../commandLine/flags/serverSyntax.ts";
import { parseServerUrl } from "../../commandLine/flags/urls.ts";
import { nameProcess } from "../../commandLine/processName.ts";
import { startGateway } from "../../gateway/start.ts";
import { isWildcard } from "../../gateway/upstreams.ts";
import { type Address, addressText, parseAddress } from "../../net/address.ts";
import { setDefaultProxy } from "../../net/proxyRules.ts";
import { serveHealthSocket } from "../image/healthSocket.ts";
import { printWarning } from "../output/print.ts";
import { Settings } from "../settings/settings.ts";
import { printVariables } from "../setup/loginVariables.ts";
import { type GatewaySettings, readAccess } from "./access.ts";
import { findUpstreams } from "./findUpstreams.ts";

/** @param args the arguments after "gateway". */
export async function runGateway(args: readonly string[]): Promise<void> {
  const settings = parseGatewayLine(args);
  const address = parseListenAddress(settings);
  const retryDelayMs = settings.durationMs("retry-delay");
  const proxy = settings.proxy("http-proxy", process.env);
  const follow = settings.bool("follow") ? readAccess(settings, process.env) : undefined;
  const metricsAddresses = parseMetricsAddresses(settings);

  nameProcess();
  keepYoungGenerationSmall();
  setDefaultProxy(proxy);
  const manager = findServiceManager(process.env, { onWarning: printWarning });
  const shutdown = new GracefulShutdown(manager);

  const upstreams = await findUpstreams(settings);
  const options = { address, upstreams, retryDelayMs, proxy, follow, metricsAddresses };
  const gateway = await startGateway({ ...options, log: printWarning });
  const { port } = gateway;
  shutdown.closes(async () => gateway.close());
  serveHealthSocket();

  if (settings.isSet("credentials")) {
    const host = isWildcard(address.host) ? "127.0.0.1" : address.host;
    printVariables(settings.text("credentials"), `https://${addressText({ host, port })}`);
  }

  // Scripts for etcd wait for these words on standard error.
  const status = `ready to proxy client requests on ${addressText({ ...address, port })}`;
  printWarning([`${status} to:`, ...upstreams.map(({ name }) => `  ${name}`)].join("\n"));
  manager?.ready(status);
}

/**
 * As in etcd, no flag has a variable. ETCDCTL_ENDPOINTS often names the gateway itself.
 * @throws {ConfigError}
 */
export function parseGatewayLine(args: readonly string[]): GatewaySettings {
  const { operands, flags } = splitOperands(args, gatewayFlags);
  const given = parseLine(flags, gatewayFlags, printWarning);
  if (operands.join(" ") !== "start") {
    const received = ["gateway", ...operands].join(" ");
    throw usageError(`the command must be "gateway start"; received "${received}"`);
  }

  // After an unset variable in a script, the default endpoint could lead to another cluster.
  const sources = (["endpoints", "credentials", "discovery-srv"] as const).filter((name) =>
    given.has(name),
  );
  if (sources.length > 0 && sources.every((name) => given.get(name) === "")) {
    throw usageError(`--${sources[0]} must not be empty`);
  }
  if (given.get("credentials") && given.get("discovery-srv")) {
    throw usageError("--discovery-srv cannot be used with --credentials");
  }

  const settings = new Settings(gatewayFlags).withLine(given);
  settings.validate();

  const unused = settings.firstSet(...flagNames(observerFlags));
  if (unused !== undefined && !settings.bool("follow")) {
    throw usageError(`--${unused} requires --follow, since clients bring their own credentials`);
  }

  for (const warning of settings.warnings) printWarning(warning);
  return settings;
}

function parseListenAddress(settings: GatewaySettings): Address {
  const address = parseAddress(settings.text("listen-addr").replace(/^:/, "0.0.0.0:"));
  if (address === undefined) throw settings.invalid("listen-addr", "HOST:PORT");
  return address;
}

function parseMetricsAddresses(settings: GatewaySettings): readonly Address[] {
  const name = "listen-metrics-urls";
  return settings.list(name).map((text) => {
    const { address, isTls } = parseServerUrl(name, text);
    if (isTls) throw settings.invalid(name, "a list of http or unix URLs");
    return address;
  });
}
