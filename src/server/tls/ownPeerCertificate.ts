// Checks a member's peer certificate before a conversion. The member performs handshakes with
// itself in memory, so the result is that of a peer with the same settings.
import type { X509Certificate } from "node:crypto";
import { PassThrough } from "node:stream";
import { createServer } from "node:tls";
import { errorCode, errorMessage } from "../../base/builtins.ts";
import { silentLog } from "../../base/ports.ts";
import { readCertificates } from "../../net/certificateFiles.ts";
import { isValidNow, signersOf } from "../../net/directIssuer.ts";
import { coversHost } from "../../net/hostNames.ts";
import { joinStreams } from "../../net/joinStreams.ts";
import { hostOf } from "../../net/proxyRules.ts";
import { NotAdmittedError, type OutgoingTls, secureStream } from "../../net/secureStream.ts";
import { outgoingHint, shortKey } from "../rejections/setupHints.ts";
import { PeerTls, type PeerTlsSettings } from "./peerTls.ts";

export interface PeerUrls {
  readonly own: readonly string[];
  /** The URLs of each voter except this member. */
  readonly otherVoters: readonly (readonly string[])[];
  readonly isVoter: boolean;
}

export interface OwnCertificateFault {
  readonly message: string;
  /** Whether the voters that remain without this certificate are no majority. */
  readonly preventsQuorum: boolean;
}

interface Rejection {
  readonly file: string;
  readonly reason: string;
  /** False for names and revocation, for which peers have other settings than this member. */
  readonly isOfChain: boolean;
}

/** The server has rejected the chain of the client's certificate. */
class ChainError extends Error {}

/** @returns undefined if a peer would accept the member in both directions. */
export async function checkOwnPeerCertificate(
  settings: PeerTlsSettings,
  urls: PeerUrls,
): Promise<OwnCertificateFault | undefined> {
  const { certFile, clientCertFile = certFile } = settings;
  const [host] = tlsHostsOf(urls.own);
  if (certFile === undefined || clientCertFile === undefined || host === undefined) {
    return undefined;
  }

  const tls = new PeerTls(settings, silentLog);
  const rejections: Rejection[] = [];
  await shakeHands(tls, host, tls.callOptions(), "client").catch((error) => {
    const isOfChain =
      !(error instanceof NotAdmittedError) && errorCode(error) !== "ERR_TLS_CERT_ALTNAME_INVALID";
    rejections.push({ file: certFile, reason: errorMessage(error), isOfChain });
  });
  // The server's certificate has been checked, and must not hide a fault of the client's.
  const unverified = { ...tls.callOptions(), rejectUnauthorized: false, admit: () => undefined };
  await shakeHands(tls, host, unverified, "server").catch((error) => {
    const isOfChain = error instanceof ChainError;
    rejections.push({ file: clientCertFile, reason: errorMessage(error), isOfChain });
  });
  if (rejections.length === 0) return undefined;

  // If the member's CA file is not for its own certificate, the peers must have another one.
  const trusted = tls.callOptions().listIssuers?.() ?? [];
  const certain = rejections.filter(
    ({ file, isOfChain }) => isOfChain && leadsToTrusted(readCertificates(file), trusted),
  );
  // A short key ends the handshake itself, so the other side's error says nothing.
  const ofShortKey = rejections.find(({ reason }) => shortKey.test(reason));
  const isFatal =
    ofShortKey !== undefined || failsForAll(certain.length, tls.gate.certificate, urls);
  return {
    message: (ofShortKey ? [ofShortKey] : rejections).map(describeRejection).join(". Also, "),
    preventsQuorum: isFatal && needsCertificates(urls),
  };
}

function needsCertificates({ own, otherVoters, isVoter }: PeerUrls): boolean {
  const usesOnlyTls = (urls: readonly string[]): boolean => tlsHostsOf(urls).length === urls.length;
  return isVoter && otherVoters.length > 0 && [own, ...otherVoters].every(usesOnlyTls);
}

/**
 * One direction suffices to connect two members, unless both have the same fault. That is assumed
 * only of a certificate that also names the other's host, and has not merely expired.
 */
function failsForAll(
  failedDirections: number,
  certificate: X509Certificate | undefined,
  { own, otherVoters }: PeerUrls,
): boolean {
  if (failedDirections === 0 || certificate === undefined) return false;
  if (otherVoters.length === 1 && failedDirections === 2) return true;

  const ownHosts = tlsHostsOf(own);
  const isNamed = (host: string): boolean =>
    !ownHosts.includes(host) && coversHost(certificate.subjectAltName, host);
  return isValidNow(certificate) && otherVoters.every((urls) => tlsHostsOf(urls).some(isNamed));
}

/** Rejects with the error of the given side. */
async function shakeHands(
  { gate }: PeerTls,
  host: string,
  options: OutgoingTls,
  side: "client" | "server",
): Promise<void> {
  const [up, down] = [new PassThrough(), new PassThrough()];
  const clientEnd = joinStreams({ readable: down, writable: up });
  const serverEnd = joinStreams({ readable: up, writable: down });
  for (const end of [clientEnd, serverEnd]) end.on("error", () => {});

  const accepted = new Promise<unknown>((resolve, reject) => {
    const server = createServer(gate.serverOptions, resolve).on("tlsClientError", reject);
    server.on("secureConnection", (socket) => socket.on("error", reject));
    gate.guard(server, (socket, { kind, reason }) => {
      socket.on("error", reject);
      reject(kind === "chain" ? new ChainError(reason) : new Error(reason));
    });
    server.emit("connection", serverEnd);
  });
  // The failure of one side ends the other with an error that says nothing.
  const results = { server: accepted, client: secureStream(clientEnd, host, options) };
  for (const result of Object.values(results)) result.catch(() => {});

  try {
    await results[side];
  } finally {
    clientEnd.destroy();
    serverEnd.destroy();
  }
}

/** Follows only names and signatures. It verifies nothing, and decides only about a refusal. */
function leadsToTrusted(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): boolean {
  return chain.some((certificate) => signersOf(certificate, trusted).length > 0);
}

function describeRejection({ file, reason }: Rejection): string {
  const { hint } = outgoingHint("", reason);
  const text = `a peer with this member's settings would reject ${file}: ${reason.trim()}`;
  return hint === undefined ? text : `${text} (${hint})`;
}

const tlsHostsOf = (urls: readonly string[]): readonly string[] =>
  urls
    .filter((url) => url.startsWith("https:") && URL.canParse(url))
    .map((url) => hostOf(new URL(url)));
