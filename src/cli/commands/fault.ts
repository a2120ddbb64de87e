// The fault commands. They use the dashboard's connection, so its access rules apply.

import {
  ClusterConnection,
  type ClusterSettings,
} from "../../admin/connection/clusterConnection.ts";
import { badArguments, ExitCode, Failure, onlyArgument } from "../../admin/failure.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import { CallError } from "../../client/callError.ts";
import { asUser } from "../../client/connection/authChannel.ts";
import { dialNode } from "../../client/connection/nodeSocket.ts";
import { SocketChannel } from "../../client/connection/socketChannel.ts";
import { parseEndpoint } from "../../net/endpoint.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import { type ActiveFaults, inspectPath } from "../../protocol/inspect/protocol.ts";
import { type Call, type Command, command } from "../command.ts";
import { loadClusterSettings } from "../connection/clusterSettings.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";

const parseMember = (words: readonly string[]): string =>
  onlyArgument(words, 'expected one member: a name, an ID or "leader"');

function parseLink([member, peer, ...more]: readonly string[]): { member: string; peer: string } {
  if (member === undefined || peer === "" || more.length > 0) {
    throw badArguments("expected a member and an optional peer");
  }
  return { member, peer: peer ?? "" };
}

const onMember = (kind: "kill" | "restart" | "pause" | "hangDisk" | "fillDisk"): Command =>
  command({}, (call) => send(call, { kind, member: parseMember(call.words) }));

export const kill = onMember("kill");
export const restart = onMember("restart");
export const pause = onMember("pause");
export const hangDisk = onMember("hangDisk");
export const fillDisk = onMember("fillDisk");
export const list = command({}, (call) => {
  if (call.words.length > 0) throw badArguments("fault list takes no arguments");
  return send(call, undefined);
});

export const heal = command({}, (call) => {
  if (call.words.length > 0) {
    throw badArguments("fault heal takes no arguments; it ends all faults");
  }
  return send(call, { kind: "mend" });
});

const partitionFlags = {
  "one-way": { kind: "bool", help: "drop only the messages from the member to the peer" },
} as const satisfies FlagTable;

export const partition = command(partitionFlags, ({ flags, ...call }) => {
  const link = parseLink(call.words);
  if (link.peer !== "") {
    return send(call, { kind: flags["one-way"] ? "cutOneWay" : "cut", ...link });
  }
  if (flags["one-way"]) throw badArguments("--one-way requires a peer");
  return send(call, { kind: "isolate", member: link.member });
});

const flapFlags = {
  period: {
    kind: "duration",
    fallback: "4s",
    help: "duration of one cycle; the link is down for half of it",
  },
} as const satisfies FlagTable;

export const flap = command(flapFlags, ({ flags, ...call }) =>
  send(call, { kind: "flap", ...parseLink(call.words), periodMs: Math.ceil(flags.period) }),
);

const slowDiskFlags = {
  latency: { kind: "duration", fallback: "100ms", help: "delay of each write to the log" },
} as const satisfies FlagTable;

export const slowDisk = command(slowDiskFlags, ({ flags, ...call }) =>
  send(call, {
    kind: "slowDisk",
    member: parseMember(call.words),
    latencyMs: Math.ceil(flags.latency),
  }),
);

const delayFlags = {
  bandwidth: { kind: "integer", help: "bytes per second in each direction (0: no limit)" },
  jitter: { kind: "duration", fallback: "0s", help: "maximum additional random delay" },
  latency: { kind: "duration", fallback: "0s", help: "delay in each direction" },
} as const satisfies FlagTable;

function parseDelay(
  { bandwidth, jitter, latency }: { readonly [Name in keyof typeof delayFlags]: number },
  { line }: Omit<Call, "flags">,
): { latencyMs: number; jitterMs: number; bytesPerSecond: number } {
  if (!Object.keys(delayFlags).some((name) => line.given.has(name))) {
    throw badArguments("this fault requires --latency, --jitter or --bandwidth");
  }
  return { latencyMs: Math.ceil(latency), jitterMs: Math.ceil(jitter), bytesPerSecond: bandwidth };
}

export const slowLink = command(delayFlags, ({ flags, ...call }) =>
  send(call, { kind: "slowLink", ...parseLink(call.words), ...parseDelay(flags, call) }),
);

const parseProxyName = (words: readonly string[]): string =>
  onlyArgument(words, "expected the name of one proxy");

const onProxy = (kind: "isolateClient" | "resetClient" | "loseResponse"): Command =>
  command({}, (call) => send(call, { kind, proxy: parseProxyName(call.words) }));

export const isolateClient = onProxy("isolateClient");
export const resetClient = onProxy("resetClient");
export const loseResponse = onProxy("loseResponse");
export const delayClient = command(delayFlags, ({ flags, ...call }) =>
  send(call, {
    kind: "delayClient",
    proxy: parseProxyName(call.words),
    ...parseDelay(flags, call),
  }),
);

const proxyFlags = {
  port: { kind: "integer", help: "port of the first member; the others follow (0: free ports)" },
} as const satisfies FlagTable;

/** Prints only the endpoints, for scripts. */
export const proxy = command(proxyFlags, async ({ flags, ...call }) => {
  const name = parseProxyName(call.words);
  const { proxies } = await execute(call, { kind: "openProxy", proxy: name, port: flags.port });
  call.io.write(`${proxies?.find((each) => each.name === name)?.endpoints.join()}\n`);
});

/** Sends the action, if there is one, and prints the active faults. */
async function send(call: Omit<Call, "flags">, action: DashboardAction | undefined): Promise<void> {
  const { descriptions = [] } = await execute(call, action);
  call.io.write(`${descriptions.join("\n") || "No active faults."}\n`);
}

async function execute(
  call: Omit<Call, "flags">,
  action: DashboardAction | undefined,
): Promise<ActiveFaults> {
  const { given } = call.line;
  const dataDir = given.get("data-dir");
  const local = dataDir === undefined ? undefined : { dataDir, given };
  const settings = await loadClusterSettings(call.globals(), { ...call, local });
  const { endpoints, isSecure, tls, credentials, commandTimeoutMs } = settings;

  const toSocketUrls = (addresses: readonly string[]): string[] =>
    addresses.map((text) => {
      const endpoint = parseEndpoint(text, isSecure);
      if (endpoint === undefined || endpoint.socketPath) {
        throw badArguments(`an endpoint must be host:port or an HTTP URL, got "${text}"`);
      }
      return `${endpoint.origin.replace(/^http/, "ws")}/ui/ws`;
    });

  async function request(
    addresses: readonly string[],
    body?: DashboardAction,
  ): Promise<ActiveFaults> {
    const channel = asUser(
      new SocketChannel(toSocketUrls(addresses), dialNode(tls), {}),
      credentials ?? {},
    );
    try {
      const message = utf8Bytes(JSON.stringify(body ?? {}));
      const path = inspectPath(body ? "Order" : "Harm");
      const response = await channel.unary(path, message, { timeoutMs: commandTimeoutMs });
      return JSON.parse(utf8Text(response));
    } catch (cause) {
      if (!(cause instanceof CallError) || cause.reason !== "unavailable") throw cause;
      throw new Failure(
        `${cause.message}\nFaults require a running member of 'quorlet dev' in --endpoints, not a proxy.`,
        ExitCode.badConnection,
        { cause },
      );
    } finally {
      channel.close();
    }
  }

  const isDefault = !local && !given.has("endpoints") && !call.io.environment.ETCDCTL_ENDPOINTS;
  const known = isDefault ? [...endpoints, ...otherDevEndpoints] : endpoints;
  const active = await request(known);
  if (action === undefined) return active;

  const resolved = withIds(action, active);
  const others = endpointsFor(resolved, active, toSocketUrls(known)[0] ?? "");
  const addresses = others
    ? [await findClusterUrl({ ...settings, endpoints: known }, others)]
    : known;
  return await request(addresses, resolved);
}

/** @returns one of the URLs that leads to the cluster of the settings. */
async function findClusterUrl(settings: ClusterSettings, urls: readonly string[]): Promise<string> {
  const cluster = new ClusterConnection({ ...settings, credentials: undefined });
  const members = urls.map((url) => ({ url, member: cluster.at(url) }));
  try {
    return await Promise.any(
      members.map(({ url, member }) => member.connect(settings.commandTimeoutMs).then(() => url)),
    );
  } catch (error) {
    const reasons = (error as AggregateError).errors.map(({ message }: Error) => message);
    throw new Failure(`no other member is reachable: ${[...new Set(reasons)].join("; ")}`);
  } finally {
    for (const { member } of members) member.close();
    cluster.close();
  }
}

/** The member at the default endpoint may be the one that was killed. */
const otherDevEndpoints = ["127.0.0.1:22379", "127.0.0.1:32379"];

function withIds(action: DashboardAction, { members = [] }: ActiveFaults): DashboardAction {
  function resolveId(text: string): string {
    const [found, other] = members.filter(({ id, name, isLeader }) =>
      text === "leader" ? isLeader : text === id || text === name,
    );
    if (found !== undefined && other === undefined) return found.id;

    const problem =
      text === "leader" ? "there is no single leader" : `unknown member ${JSON.stringify(text)}`;
    throw badArguments(`${problem}; expected one of ${members.map(({ name }) => name).join(", ")}`);
  }

  if (!("member" in action)) return action;
  return {
    ...action,
    member: resolveId(action.member),
    ...("peer" in action && action.peer !== "" && { peer: resolveId(action.peer) }),
  };
}

/** A killed or paused member cannot respond, so those actions go to the others on the same host. */
function endpointsFor(
  action: DashboardAction,
  { members = [], down, paused }: ActiveFaults,
  url: string,
): readonly string[] | undefined {
  if (action.kind !== "kill" && action.kind !== "pause") return undefined;

  const { protocol, hostname } = new URL(url.replace(/^ws/, "http"));
  const others = members.filter(({ id }) => ![action.member, ...down, ...paused].includes(id));
  if (others.length === 0) {
    throw new Failure(`fault ${action.kind} requires another running member`);
  }
  return others.map(({ endpoint }) => `${protocol}//${hostname}:${endpoint.split(":").at(-1)}`);
}
