// Reads the certificates of a connection's remote end. Do not use `getPeerX509Certificate()`,
// which removes certificates from the connection's chain.
import { X509Certificate } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { listChain, listLinks } from "./secureStream.ts";

type FieldName = "raw" | "subject" | "issuer" | "serialNumber" | "valid_from" | "valid_to";
type Fields = Pick<PeerCertificate, FieldName>;

const fieldsBySocket = new WeakMap<TLSSocket, Fields>();

/** `getPeerCertificate()` returns null for a destroyed socket. */
export const readRemoteCertificate = (socket: TLSSocket): Partial<PeerCertificate> =>
  socket.getPeerCertificate() ?? {};

/**
 * The remote certificate of a completed handshake. Cached, since Node.js decodes it on each call.
 */
export function remoteFields(socket: TLSSocket): Fields | undefined {
  if (!fieldsBySocket.has(socket)) {
    const all = readRemoteCertificate(socket) as Fields;
    const { raw, subject, issuer, serialNumber, valid_from, valid_to } = all;
    const fields = { raw, subject, issuer, serialNumber, valid_from, valid_to };
    if (raw !== undefined) fieldsBySocket.set(socket, fields);
  }
  return fieldsBySocket.get(socket);
}

export function remoteCertificate(socket: TLSSocket): X509Certificate | undefined {
  const raw = remoteFields(socket)?.raw;
  return raw && new X509Certificate(raw);
}

/** The remote certificate, then its issuers. Node.js links them by name, without verifying them. */
export const remoteChain = (socket: TLSSocket): readonly X509Certificate[] =>
  listChain(socket.getPeerCertificate(true));

/** The CAs of a verified remote end, unless its certificate names a trusted one as its issuer. */
export function presentedIssuers(
  socket: TLSSocket,
  trustedNames: ReadonlySet<string>,
): readonly PeerCertificate[] {
  const parts = Object.entries(remoteFields(socket)?.issuer ?? {});
  const issuer = parts.map((part) => part.join("=")).join("\n");
  if (!socket.authorized || trustedNames.has(issuer)) return [];

  const issuers = listLinks(socket.getPeerCertificate(true)).slice(1);
  return issuers.filter((ca) => Date.parse(ca.valid_to) >= Date.now());
}

/** As in Go, the last of several common names counts. */
export const commonNameOf = (name: PeerCertificate["subject"] | undefined): string | undefined =>
  [name?.CN].flat().at(-1);

export function commonNameIn(certificate: X509Certificate): string | undefined {
  // toLegacyObject() breaks node:tls unless that module is already loaded.
  process.getBuiltinModule("node:tls");
  return commonNameOf(certificate.toLegacyObject().subject);
}
