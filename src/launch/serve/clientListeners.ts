// etcd's flags for clients: addresses, TLS, origins and host names.

import { ConfigError } from "../../base/configError.ts";
import { fileOnlySettings } from "../../commandLine/catalog/serverFlags.ts";
import { parseServerUrl, type ServerUrl } from "../../commandLine/flags/urls.ts";
import type { Address } from "../../net/address.ts";
import type { ClientListeners } from "../../server/host/control.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { checkCertificateRules, clientFlags, rulesOf } from "./certificateRules.ts";
import { readSites } from "./sharedOptions.ts";
import { ownValidity, tlsLimits } from "./tlsLimits.ts";

export interface ClientSettings {
  readonly listen: Address;
  readonly listeners: ClientListeners;
  /** The URLs of --listen-client-urls, as the user wrote them. */
  readonly urls: readonly string[];
}

type Listening = NonNullable<ClientListeners["more"]>[number] & { readonly text: string };

/** @throws {ConfigError} if flags contradict each other. */
export function clientListeners(settings: ServeSettings): ClientSettings {
  const httpUrls = settings.list("listen-client-http-urls");
  const grpcUrls = settings.list("listen-client-urls");
  const serves = httpUrls.length > 0 ? "grpc" : "all";
  const listening = [
    ...grpcUrls.map((text) => listeningAt("listen-client-urls", text, serves)),
    ...httpUrls.map((text) => listeningAt("listen-client-http-urls", text, "http")),
    ...settings
      .list("listen-metrics-urls")
      .map((text) => listeningAt("listen-metrics-urls", text, "metrics")),
  ];

  const tls = readTls(settings, listening);
  const forClients = listening.filter((one) => one.serves !== "metrics");
  const listensWithTls = forClients.some((one) => one.secure);
  checkCertificateRules(settings, clientFlags, { listensWithTls });

  const main = forClients.find(({ at }) => at.path === undefined) ?? forClients[0];
  if (main === undefined) throw new ConfigError("--listen-client-urls must contain a URL");

  return {
    listen: main.at,
    urls: grpcUrls,
    listeners: {
      ...(tls && { tls }),
      main: { secure: main.secure, serves: main.serves },
      more: listening
        .filter((one) => one !== main)
        .map(({ at, secure, serves: what }) => ({ at, secure, serves: what })),
      ...readSites(settings),
      // Many configuration files spell out etcd's default, *, which must not open /v1/ws.
      ...(settings.list("cors").join() === "*" && { socketCors: [] }),
      ...(settings.isChanged("enable-grpc-gateway") && { json: false }),
      ...(settings.bool("socket-reuse-port") && { reusePort: true }),
      ...(settings.isChanged("ui") && { ui: settings.choice("ui") }),
      ...(settings.isChanged("max-client-connections") && {
        connectionsMax: settings.integer("max-client-connections"),
      }),
      ...readStreamLimit(settings),
      ...readKeepAlive(settings),
    },
  };
}

function readStreamLimit(settings: ServeSettings): Pick<ClientListeners, "streamsMax"> {
  const flag = "max-concurrent-streams";
  // As in etcd, 0 means no limit.
  if (!settings.isChanged(flag) || settings.integer(flag) === 0) return {};
  return { streamsMax: settings.integer(flag) };
}

/** As in etcd, a value of 0 for either flag disables both. */
function readKeepAlive(settings: ServeSettings): Pick<ClientListeners, "keepAlive"> {
  const flags = ["grpc-keepalive-interval", "grpc-keepalive-timeout"] as const;
  if (!flags.some((flag) => settings.isChanged(flag))) return {};

  const [afterMs, responseMsMax] = flags.map((flag) => settings.durationMs(flag));
  if (!afterMs || !responseMsMax || Math.min(afterMs, responseMsMax) <= 0) {
    return { keepAlive: { afterMs: Number.POSITIVE_INFINITY, responseMsMax: 0 } };
  }
  return { keepAlive: { afterMs, responseMsMax } };
}

function listeningAt(flag: string, text: string, serves: Listening["serves"]): Listening {
  const url: ServerUrl = parseServerUrl(flag, text);
  return { text, at: url.address, secure: url.isTls, serves };
}

/** The settings for certificates apply to addresses with TLS. Others cause a warning, as in etcd. */
function readTls(settings: ServeSettings, listening: readonly Listening[]): ClientListeners["tls"] {
  const limits = tlsLimits(settings);
  warnOfPlain(settings, listening);

  const secure = listening.find((one) => one.secure);
  if (secure === undefined) return undefined;

  const certFile = settings.text("cert-file");
  const keyFile = settings.text("key-file");
  if ((certFile === "") !== (keyFile === "")) {
    throw new ConfigError("--cert-file and --key-file must be set together");
  }
  if (certFile === "") {
    if (settings.bool("auto-tls")) return { auto: true, ...ownValidity(settings), ...limits };
    throw new ConfigError(
      `TLS key/cert (--cert-file, --key-file) must be provided for client url ${secure.text} with HTTPS scheme`,
    );
  }

  const trustedCaFile = settings.text("trusted-ca-file");
  const crlFile = settings.text("client-crl-file");
  const allowedHostname = settings.names("client-cert-allowed-hostname");
  const allowedCn = settings.names("client-cert-allowed-cn");
  return {
    certFile,
    keyFile,
    clientCertAuth: settings.bool("client-cert-auth"),
    ...(trustedCaFile !== "" && { trustedCaFile }),
    ...(crlFile !== "" && { crlFile }),
    ...(allowedHostname !== undefined && { allowedHostname }),
    ...(allowedCn !== undefined && { allowedCn }),
    ...limits,
  };
}

function warnOfPlain(settings: ServeSettings, listening: readonly Listening[]): void {
  const hasCertificate = (["cert-file", "key-file", "auto-tls"] as const).some((it) =>
    settings.isChanged(it),
  );
  const rule = rulesOf(clientFlags).find((flag) => settings.isChanged(flag));
  const effects: string[] = [];
  if (hasCertificate) effects.push("it is served without the certificate");
  if (rule !== undefined) {
    const name = rule in fileOnlySettings ? settings.sourceOf(rule) : `--${rule}`;
    effects.push(`${name} has no effect there`);
  }
  if (effects.length === 0) return;

  // The metrics port serves no keys, and exists so that probes need no certificate.
  for (const { text } of listening.filter((one) => !one.secure && one.serves !== "metrics")) {
    settings.warnings.push(`the scheme of client URL ${text} is HTTP: ${effects.join(", and ")}`);
  }
}
