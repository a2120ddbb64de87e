// Selects the proxy for a URL, by the rules of Go's programs such as etcd.
import { BlockList, isIP } from "node:net";
import { S3RequestError } from "./s3Errors.ts";
import type { ProxySettings } from "./s3Settings.ts";

const loopback = ["localhost", "127.0.0.0/8", "::1"];

/** The host of a URL, without the brackets of an IPv6 address. */
export const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, "");

/** @throws {S3RequestError} */
export function proxyFor(target: URL, { http, https, exceptions }: ProxySettings): URL | undefined {
  const isSecure = target.protocol === "https:";
  const proxy = isSecure ? https : http;
  const port = target.port || (isSecure ? "443" : "80");
  const direct = [...loopback, ...exceptions.toLowerCase().split(/[\s,]+/)];
  if (!proxy || direct.some((entry) => matches(entry, hostOf(target), port))) return undefined;
  const url = proxy.includes("://") ? proxy : `http://${proxy}`;
  if (/^https?:/i.test(url) && URL.canParse(url)) return new URL(url);
  // The value is not shown, because it may contain a password.
  const message = `${isSecure ? "HTTPS" : "HTTP"}_PROXY must be a URL such as http://proxy:3128`;
  throw new S3RequestError("configuration", "", message);
}

function matches(entry: string, host: string, port: string): boolean {
  if (entry === "*") return true;
  const [, name = entry, entryPort = port] = /^(\[.*\]|[^:]*)(?::(\d+))?$/.exec(entry) ?? [];
  if (name === "" || entryPort !== port) return false;
  if (isIP(host)) return containsAddress(name.replace(/^\[|\]$/g, ""), host);
  const domain = name.replace(/^\*(?=\.)/, "");
  return domain.startsWith(".") ? host.endsWith(domain) : `.${host}`.endsWith(`.${domain}`);
}

/** @param range an address, or a network such as 10.0.0.0/8. */
function containsAddress(range: string, address: string): boolean {
  const [family, bitsMax] =
    isIP(address) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const [, network = "", bits = bitsMax] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  if (isIP(network) !== isIP(address) || Number(bits) > bitsMax) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(address, family);
}
