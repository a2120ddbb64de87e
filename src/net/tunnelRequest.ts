// The WebSocket handshake that opens a tunnel, and what its failures mean.
import type { X509Certificate } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { createSecureContext, rootCertificates } from "node:tls";
import { WebSocket } from "ws";
import { ConnectFailure, codeOfProxyStatus } from "./connectFailure.ts";
import { httpStatusText } from "./errorText.ts";
import { obeyRetryAfter } from "./proxyBackoff.ts";
import { certificatesIn, type OutgoingTls } from "./secureStream.ts";
import { lacksSystemIssuers, systemIssuerTexts } from "./systemIssuers.ts";
import { TunnelStream, tunnelSocketOptions } from "./tunnelStream.ts";
import { type TunnelRoute, tunnelProtocols } from "./tunnelUrl.ts";
import { userAgentHeader } from "./userAgent.ts";

let outerOptions: OutgoingTls | undefined;

/** Verifies a proxy with the system's CAs and NODE_EXTRA_CA_CERTS, which are read once. */
export function outerTls(): OutgoingTls {
  if (outerOptions !== undefined) return outerOptions;

  const ca = systemIssuerTexts(process.env);
  if (lacksSystemIssuers(process.env)) ca.push(...rootCertificates);
  let issuers: readonly X509Certificate[] | undefined;
  outerOptions = {
    secureContext: createSecureContext({ ca }),
    listIssuers: () => {
      issuers ??= certificatesIn(ca);
      return issuers;
    },
    // This is explicit, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect.
    rejectUnauthorized: true,
  };
  return outerOptions;
}

/** The proxy has responded, but not with a WebSocket. */
class UpgradeError extends ConnectFailure {
  readonly status: number;

  constructor(response: IncomingMessage) {
    const status = response.statusCode ?? 0;
    super("proxy", codeOfProxyStatus(status), describe(response));
    this.status = status;
  }
}

type Upgrade = (outer: Socket) => Promise<TunnelStream>;

/**
 * Routes such as nginx's `location /path/` and Caddy's `/path/*` do not match /path itself, so a
 * response that may mean this is followed by a request with the slash.
 *
 * @param onNewConnection runs the handshake on a new proxy connection, and closes it on failure.
 */
export async function requestTunnel(
  route: TunnelRoute,
  onNewConnection: (upgrade: Upgrade) => Promise<TunnelStream>,
): Promise<TunnelStream> {
  const { url } = route;
  const hasStatus = (error: unknown, ...statuses: readonly number[]): boolean =>
    error instanceof UpgradeError && statuses.includes(error.status);

  return await onNewConnection(upgradeAt(url, route)).catch(async (first) => {
    if (url.pathname.endsWith("/") || !hasStatus(first, 200, 301, 308, 404)) throw first;

    const withSlash = Object.assign(new URL(url), { pathname: `${url.pathname}/` });
    return await onNewConnection(upgradeAt(withSlash, route)).catch((second) => {
      throw hasStatus(second, 404) ? first : second;
    });
  });
}

const upgradeAt =
  (url: URL, route: TunnelRoute): Upgrade =>
  (outer) =>
    new Promise((resolve, reject) => {
      const options = {
        ...tunnelSocketOptions,
        headers: userAgentHeader,
        createConnection: () => outer,
      };
      const webSocket = new WebSocket(url, tunnelProtocols[route.port], options);

      webSocket.on("error", reject);
      webSocket.on("unexpected-response", (_, response) => {
        const error = new UpgradeError(response);
        obeyRetryAfter(route.url.href, error.message, response);
        reject(error);
      });
      webSocket.on("open", () => resolve(new TunnelStream(webSocket, outer, route.url.href)));
    });

function describe({ statusCode: status = 0, headers }: IncomingMessage): string {
  const text = httpStatusText(status);
  const isPage = headers["content-type"]?.includes("html") === true;

  if (status >= 300 && status < 400 && headers.location !== undefined) {
    // The query of a login page can be long, and may identify a session.
    const target = headers.location.replace(/[?#].*/, "").replace(/[^ -~]/g, "?");
    return `${text}, a redirect to ${target.slice(0, 200)}: use the final URL, and exempt it from any login`;
  }
  if (status === 401 || status === 403 || status === 511 || (status < 300 && isPage)) {
    return `${text}, a login page or another web page instead of a WebSocket: the proxy must forward this URL to the member without a login`;
  }
  if (status === 426) {
    return `${text}: the proxy must use HTTP/1.1 and forward the Upgrade, Connection and Sec-WebSocket headers`;
  }
  if (status === 429) return `${text}: the proxy limits the rate of requests`;
  if (status >= 502 && status <= 530) {
    return `${text}: the proxy cannot reach the member, which must run with --tunnel and receive plain HTTP on its peer port`;
  }
  return `${text} instead of a WebSocket: the proxy must forward this URL to the member's peer port`;
}
