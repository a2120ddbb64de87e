// Converts the value of --tunnel to the URL that the member publishes.

import { isPublishedTunnel } from "../../api/peerUrls.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { addressText } from "../../net/address.ts";
import { hostOf, portOf, usesTls } from "../../net/proxyRules.ts";
import { tunnelPrefix } from "../../net/tunnelUrl.ts";
import { parseHost } from "../../setup/hostName.ts";
import type { SetupLine } from "./setupLine.ts";

interface Tunnel {
  readonly host: string;
  /** The URL has a port and no final slash, so that each address has one spelling. */
  readonly url: string;
}

/** @returns undefined without the flag. */
export function readTunnel({ settings }: SetupLine): Tunnel | undefined {
  if (!settings.isSet("tunnel")) return undefined;

  const text = settings.text("tunnel").replace(/^tunnel\+/, "");
  if (/^[^/]*\/\/[^/]*@/.test(text)) {
    throw usageError("--tunnel must not contain a user name or password: the URL is published");
  }

  const given = /^(http|ws)s?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  const host = given && parseHost(hostOf(given));
  if (given !== undefined && host !== undefined && given.search + given.hash === "") {
    const address = addressText({ host, port: portOf(given) });
    const path = given.pathname.replace(/\/$/, "");
    const url = `${tunnelPrefix}${usesTls(given) ? "https" : "http"}://${address}${path}`;
    if (isPublishedTunnel(url) && portOf(given) !== 0) return { host, url };
  }

  throw settings.invalid(
    "tunnel",
    "a URL such as https://HOST/PATH, without a query, and with only letters, digits and ._~- in its path",
  );
}
