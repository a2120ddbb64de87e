// URLs in etcd's flags: a scheme and host:port. Advertised peer URLs may also have a path.

import { isPublishedTunnel, withoutPath } from "../../api/peerUrls.ts";
import { ConfigError } from "../../base/configError.ts";
import { type Address, parseAddress } from "../../net/address.ts";
import { tunnelPrefix } from "../../net/tunnelUrl.ts";
import { parseUnixUrl } from "../../net/unixSocket.ts";

const schemes = ["http", "https", "ws", "wss"] as const;

export interface ServerUrl {
  /** The URL as the user wrote it, since IDs are computed from this text. */
  readonly text: string;
  readonly address: Address;
  readonly isTls: boolean;
}

/** Flags with the URLs that peers dial, which may lead through a proxy. */
const flagsWithPaths = ["initial-advertise-peer-urls", "initial-cluster"];
const flagsWithTunnels = [...flagsWithPaths, "advertise-client-urls"];

/** @throws {ConfigError} with the name of the flag. */
export function parseServerUrl(flag: string, text: string): ServerUrl {
  const socket = parseUnixUrl(text);
  if (socket !== undefined) {
    const { host, path, isTls } = socket;
    return { text, address: { host, port: 0, path }, isTls };
  }

  if (flagsWithTunnels.includes(flag) && isPublishedTunnel(text)) {
    const { address } = parseServerUrl("initial-cluster", text.slice(tunnelPrefix.length));
    return { text, address, isTls: true };
  }

  const origin = flagsWithPaths.includes(flag) ? withoutPath(text) : text;
  const [, scheme = "", rest = ""] = /^([a-z]+):\/\/([^/]*)\/?$/i.exec(origin) ?? [];
  const known = schemes.find((one) => one === scheme.toLowerCase());
  if (known === undefined) {
    throw new ConfigError(
      scheme === ""
        ? `--${flag}: "${text}" must be http://host:port`
        : `--${flag}: URL scheme must be http, https, ws, wss, unix or unixs: ${text}`,
    );
  }

  const address = parseAddress(rest);
  if (address === undefined) {
    throw new ConfigError(`--${flag}: URL address does not have the form "host:port": ${text}`);
  }
  const isTls = known === "https" || known === "wss";
  return { text, address, isTls };
}

/** Whether the address can only be used for listening, not for connecting. */
export const isWildcardUrl = (text: string): boolean =>
  /^\w+:\/\/(0\.0\.0\.0|\[[0:]+\]):/.test(text);

export const urlTexts = (urls: readonly ServerUrl[]): readonly string[] =>
  urls.map(({ text }) => text);
