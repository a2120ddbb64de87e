// Selects the outgoing HTTP proxy for a URL, by the rules of Go's programs such as etcd.
// The URL of a proxy may contain a password, which no message may show.

import { unusedProxyTexts } from "./errorText.ts";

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

/** Precedes the origin of a proxy that has failed. */
export const proxyErrorText = "through the proxy ";

const noProxy: ProxyRules = { http: undefined, https: undefined, exceptions: "" };
/** Rules that use no proxy, even if the thread has a default one. */
export const alwaysDirect: ProxyRules = { ...noProxy, exceptions: "*" };

let threadRules: ProxyRules | undefined;

/** The rules of this thread for connections without their own. Only a server sets them. */
export const defaultProxy = (): ProxyRules | undefined => threadRules;

export function setDefaultProxy(rules: ProxyRules | undefined): void {
  threadRules = rules;
}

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

/**
 * @param text the value of --http-proxy: a URL, "env", or empty for no proxy.
 * @param source its name in errors.
 * @throws {TypeError}
 */
export function parseProxyOption(
  text: string,
  source: string,
  env: Variables,
): ProxyRules | undefined {
  const value = text.trim();
  if (value === "") return undefined;

  const rules = proxyVariables(env);
  if (value === "env") {
    if (rules.http) parseProxy(rules.http, nameIn(env, "http_proxy"));
    if (rules.https) parseProxy(rules.https, nameIn(env, "https_proxy"));
    return rules;
  }

  if (!value.includes(":")) {
    throw new TypeError(`${source} must be env or a URL; received ${withoutLogin(value)}`);
  }
  // For a proxy on another host, loopback would be that host.
  const includesLoopback = isExempt(parseProxy(value, source), noProxy);
  return { ...rules, http: value, https: value, includesLoopback };
}

/** @throws {TypeError} if the variable that applies is invalid. */
export function proxyFor(target: URL, rules: ProxyRules): URL | undefined {
  const proxy = usesTls(target) ? rules.https : rules.http;
  if (!proxy || isExempt(target, rules)) return undefined;
  return parseProxy(proxy, usesTls(target) ? "HTTPS_PROXY" : "HTTP_PROXY");
}

/** @returns a suffix for an error message, or "" unless the URL was probably meant for a proxy. */
export function ignoredProxyNote(target: URL, rules: ProxyRules | undefined): string {
  const { env } = process;
  const names = usesTls(target) ? ["https_proxy", "http_proxy"] : ["http_proxy", "https_proxy"];
  const [own, other] = names.map((name) => nameIn(env, name));
  const name = [own, other].find((one) => one && env[one]?.trim());

  if (!name && !rules) return "";
  if (isExempt(target, rules ?? proxyVariables(env))) return "";
  if (rules && proxyFor(target, rules)) return "";

  if (rules === undefined) {
    return ` (${name} ${unusedProxyTexts.noOption} env, or httpProxy: "env" in a program)`;
  }
  const otherVariable = name ? `; ${name} does not apply` : "";
  return ` (${unusedProxyTexts.noVariable}, because ${own} is not set${otherVariable})`;
}

export const withoutLogin = (text: string): string => text.replace(/^(\w+:\/\/)?.*@/s, "$1***@");

function parseProxy(text: string, source: string): URL {
  const full = text.includes("://") ? text : `http://${text}`;
  const url = /^https?:/i.test(full) ? URL.parse(full) : null;
  // With a slash in the password, its first part would be taken for the port.
  if (url && !(url.pathname + url.search + url.hash).includes("@")) return url;

  const hint = text.includes("@") ? ", with a percent-encoded user and password" : "";
  throw new TypeError(
    `${source} must be a URL such as http://proxy:3128${hint}; received ${withoutLogin(text)}`,
  );
}

function isExempt(target: URL, { exceptions, includesLoopback }: ProxyRules): boolean {
  const direct = exceptions.toLowerCase().split(/[\s,]+/);
  if (!includesLoopback) direct.unshift(...loopback);
  return direct.some((entry) => matches(entry, hostOf(target), `${portOf(target)}`));
}

function matches(entry: string, host: string, port: string): boolean {
  const net = process.getBuiltinModule("node:net");
  if (entry === "*") return true;

  const [, name = entry, entryPort = port] = /^(\[.*\]|[^:]*)(?::(\d+))?$/.exec(entry) ?? [];
  if (name === "" || entryPort !== port) return false;
  if (net.isIP(host)) return containsAddress(name.replace(/^\[|\]$/g, ""), host);

  const domain = name.replace(/^\*(?=\.)/, "");
  return domain.startsWith(".") ? host.endsWith(domain) : `.${host}`.endsWith(`.${domain}`);
}

/** @param range an address, or a network such as 10.0.0.0/8. */
function containsAddress(range: string, address: string): boolean {
  const net = process.getBuiltinModule("node:net");
  const family = net.isIP(address) === 4 ? "ipv4" : "ipv6";
  const bitsMax = family === "ipv4" ? 32 : 128;
  const [, network = "", bits = bitsMax] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  if (net.isIP(network) !== net.isIP(address) || Number(bits) > bitsMax) return false;

  const list = new net.BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(address, family);
}
