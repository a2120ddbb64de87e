// Why a connection could not be opened, or has ended. Code decides by the step and the code of a
// failure, never by its message. Browsers load this file too.
import { errorCode, errorMessage, isError } from "../base/builtins.ts";

/**
 * - `proxy`: all that concerns an outgoing proxy or a tunnel, including its own lookup and TLS.
 * - `upgrade`: the handshake of the WebSocket or of HTTP/2.
 * - `identity`: the comparison of the server's cluster with the client's.
 * - `open`: the connection had completed these steps.
 */
export type ConnectStep = "lookup" | "tcp" | "proxy" | "tls" | "upgrade" | "identity" | "open";

interface Kind {
  /** Whether the failure lasts until a person corrects a setting or a certificate. */
  readonly needsPerson: boolean;
  /** Whether the client lacks the right CA or certificate. */
  readonly needsCertificates?: boolean;
  /** It is appended to the description of the problem. */
  readonly remedy?: string;
}

const temporary: Kind = { needsPerson: false };
const lasting: Kind = { needsPerson: true };
const ofCertificates: Kind = { needsPerson: true, needsCertificates: true };

/** The codes of the failures that Node.js does not report. */
const kinds = {
  UNKNOWN: temporary,
  TIMEOUT: temporary,
  CLOSED: temporary,
  MESSAGE_TOO_LARGE: temporary,
  RETIRED_AT_ONCE: { ...lasting, remedy: "; a proxy must allow several requests on a connection" },
  NO_HTTP2: lasting,
  NO_CLUSTER_ID: temporary,
  OTHER_CLUSTER: lasting,
  INVALID_ENDPOINT: lasting,

  PROXY_FAILED: temporary,
  PROXY_DENIED: lasting,
  PROXY_LOGIN_MISSING: { ...lasting, remedy: ": add a user and password to the proxy's URL" },
  PROXY_LOGIN_REJECTED: {
    ...lasting,
    remedy: ": the proxy rejected the user and password, or does not accept Basic authentication",
  },
  PROXY_UNTRUSTED: {
    ...lasting,
    remedy:
      ": the proxy's certificate must be from one of the system's CAs or of NODE_EXTRA_CA_CERTS",
  },

  SERVER_NOT_ADMITTED: lasting,
  TLS_REQUIRED: {
    ...ofCertificates,
    remedy: ": use an https:// endpoint, with the CA and client certificates",
  },
  CLIENT_CERTIFICATE_EXPIRED: ofCertificates,
  CLIENT_CERTIFICATE_MISSING: {
    ...ofCertificates,
    remedy: "; it may require a client certificate",
  },
  CLIENT_CERTIFICATE_REJECTED: {
    ...ofCertificates,
    remedy: "; it may have rejected the client certificate, and its log has the reason",
  },
} as const satisfies Record<string, Kind>;

export type OwnCode = keyof typeof kinds;

export class ConnectFailure extends Error {
  readonly step: ConnectStep;
  /** An `OwnCode`, or a code of Node.js such as ECONNREFUSED. A proxy's failure has the former. */
  readonly code: string;
  /** The end of the message if the environment names a proxy that was not used, or "". */
  proxyNote: string;

  constructor(step: ConnectStep, code: string, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.step = step;
    this.code = code;
    this.proxyNote = cause instanceof ConnectFailure ? cause.proxyNote : "";
  }
}

/** Creates a failure whose message ends with the remedy for its code, if there is one. */
export function createFailure(
  step: ConnectStep,
  code: OwnCode,
  problem: string,
  cause?: unknown,
): ConnectFailure {
  const { remedy = "" }: Kind = kinds[code];
  return new ConnectFailure(step, code, problem + remedy, cause);
}

/** Keeps the message and the code of another error. */
export function toConnectFailure(step: ConnectStep, error: unknown): ConnectFailure {
  if (error instanceof ConnectFailure) return error;

  const code = errorCode(error);
  const ownCode = typeof code === "string" ? code : "UNKNOWN";
  return new ConnectFailure(step, ownCode, errorMessage(error), error);
}

/** A proxy's refused connection or expired certificate says nothing about the server behind it. */
export function toProxyCode(error: unknown): string {
  if (!(error instanceof ConnectFailure)) return "PROXY_FAILED";
  if (error.step === "proxy") return error.code;
  return needsPerson(error) ? "PROXY_DENIED" : "PROXY_FAILED";
}

/** The code for a proxy that has responded with this HTTP status instead of a connection. */
export const codeOfProxyStatus = (status: number): OwnCode =>
  status >= 500 || status === 429 ? "PROXY_FAILED" : "PROXY_DENIED";

function findKind({ step, code }: ConnectFailure): Kind {
  if (Object.hasOwn(kinds, code)) return kinds[code as OwnCode];
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return lasting;
  // With TLS 1.3, the server's alert about a certificate follows the handshake.
  if (/^ERR_SSL_.*ALERT/.test(code)) return ofCertificates;

  const isSystemError = /^E[A-Z]+$/.test(code);
  return step === "tls" && !isSystemError ? ofCertificates : temporary;
}

export const needsPerson = (failure: ConnectFailure): boolean => findKind(failure).needsPerson;

export type EndpointFailure = readonly [endpoint: string, failure: ConnectFailure];

/**
 * Pairs each endpoint with its failure, if it has one. Those that need a person come first, because
 * a host that was replaced long ago must not hide a refused certificate.
 */
export function listFailures(
  endpoints: Iterable<string>,
  findFailure: (endpoint: string) => ConnectFailure | undefined,
): readonly EndpointFailure[] {
  const found = [...endpoints].flatMap((endpoint): EndpointFailure[] => {
    const failure = findFailure(endpoint);
    return failure === undefined ? [] : [[endpoint, failure]];
  });
  return found.sort(([, a], [, b]) => Number(needsPerson(b)) - Number(needsPerson(a)));
}

export const describeFailures = (failures: readonly EndpointFailure[]): string =>
  failures.map(([endpoint, { message }]) => `${endpoint}: ${message}`).join("; ");

export const needsCertificates = (failure: ConnectFailure): boolean =>
  findKind(failure).needsCertificates === true;

/** Whether an error, or one of its causes, is an outgoing proxy's demand for another login. */
export function needsProxyLogin(error: unknown): boolean {
  if (!(error instanceof ConnectFailure)) return isError(error) && needsProxyLogin(error.cause);
  return error.code === "PROXY_LOGIN_MISSING" || error.code === "PROXY_LOGIN_REJECTED";
}
