// Selects the outgoing HTTP proxy for a URL, by the rules of Go's programs such as etcd.
// The URL of a proxy may contain a password, so no message shows more than its origin.
import net from "node:net";

type Variables = Readonly<Record<string, string | undefined>>;

export interface ProxyRules {
  /** The proxies for URLs without and with TLS. */
  readonly http: string | undefined;
  readonly https: string | undefined;
  /** The value of NO_PROXY. */
  readonly exceptions: string;
  readonly includesLoopback?: boolean;
}

const loopback = ["localhost", "127.0.0.0/8", "::1"];

/** The host of a URL, without the brackets of an IPv6 address. */
export const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, "");

export const usesTls = ({ protocol }: URL): boolean => protocol === "https:" || protocol === "wss:";

export const portOf = (url: URL): number => Number(url.port || (usesTls(url) ? 443 : 80));

/** The lowercase variable takes precedence, if it is set. */
const nameIn = (env: Variables, name: string): string =>
  env[name]?.trim() ? name : name.toUpperCase();

export function proxyVariables(env: Variables): ProxyRules {
  // A value from a file or a Kubernetes Secret often ends with a line break.
  const read = (name: string): string | undefined => env[nameIn(env, name)]?.trim() || undefined;
  return {
    http: read("http_proxy"),
    https: read("https_proxy"),
    exceptions: read("no_proxy") ?? "",
  };
}

/** @throws {TypeError} if the variable that applies is invalid. */
export function proxyFor(target: URL, rules: ProxyRules): URL | undefined {
  const proxy = usesTls(target) ? rules.https : rules.http;
  if (!proxy || isExempt(target, rules)) return undefined;
  return parseProxy(proxy, usesTls(target) ? "HTTPS_PROXY" : "HTTP_PROXY");
}

/** @returns the end of an error message, which is empty unless a variable names an unused proxy. */
export function ignoredProxyNote(target: URL, rules: ProxyRules | undefined): string {
  const { env } = process;
  const names = usesTls(target) ? ["https_proxy", "http_proxy"] : ["http_proxy", "https_proxy"];
  const [own, other] = names.map((name) => nameIn(env, name));
  const name = [own, other].find((one) => one && env[one]?.trim());
  if (name === undefined || isExempt(target, rules ?? proxyVariables(env))) return "";
  return rules === undefined
    ? ` (${name} is ignored without --http-proxy env, or httpProxy: "env" in a program)`
    : ` (${name} is ignored, because ${own} applies to this URL)`;
}

function parseProxy(text: string, source: string): URL {
  const url = text.includes("://") ? text : `http://${text}`;
  if (/^https?:/i.test(url) && URL.canParse(url)) return new URL(url);
  throw new TypeError(`${source} must be a URL such as http://proxy:3128`);
}

function isExempt(target: URL, { exceptions, includesLoopback }: ProxyRules): boolean {
  const direct = [
    ...(includesLoopback ? [] : loopback),
    ...exceptions.toLowerCase().split(/[\s,]+/),
  ];
  return direct.some((entry) => matches(entry, hostOf(target), `${portOf(target)}`));
}

function matches(entry: string, host: string, port: string): boolean {
  if (entry === "*") return true;
  const [, name = entry, entryPort = port] = /^(\[.*\]|[^:]*)(?::(\d+))?$/.exec(entry) ?? [];
  if (name === "" || entryPort !== port) return false;
  if (net.isIP(host)) return containsAddress(name.replace(/^\[|\]$/g, ""), host);
  const domain = name.replace(/^\*(?=\.)/, "");
  return domain.startsWith(".") ? host.endsWith(domain) : `.${host}`.endsWith(`.${domain}`);
}

/** @param range an address, or a network such as 10.0.0.0/8. */
function containsAddress(range: string, address: string): boolean {
  const [family, bitsMax] =
    net.isIP(address) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const [, network = "", bits = bitsMax] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  if (net.isIP(network) !== net.isIP(address) || Number(bits) > bitsMax) return false;
  const list = new net.BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(address, family);
}
