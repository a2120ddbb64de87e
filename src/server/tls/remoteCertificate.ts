// Reads the certificates of a connection's remote end. Do not use `getPeerX509Certificate()`: on
// Node.js 20 it leaks the chain of every connection.
import { X509Certificate } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { readUnverifiedCertificate } from "../../protocol/net/peerCertificate.ts";
import { listChain } from "../../protocol/net/secureStream.ts";

interface Fields {
  readonly raw: Buffer;
  readonly subject: PeerCertificate["subject"] | undefined;
  readonly serialNumber: string | undefined;
}

const fieldsBySocket = new WeakMap<TLSSocket, Fields>();

/** Use this instead of `getPeerCertificate()`, with which any caller can crash the process. */
export const readRemoteCertificate = (socket: TLSSocket): Partial<PeerCertificate> =>
  socket.authorized ? (socket.getPeerCertificate() ?? {}) : readUnverifiedCertificate(socket);

/**
 * The remote certificate of a completed handshake. Cached, since Node.js decodes it on each call.
 */
export function remoteFields(socket: TLSSocket): Fields | undefined {
  if (!fieldsBySocket.has(socket)) {
    const { raw, subject, serialNumber } = readRemoteCertificate(socket);
    if (raw !== undefined) fieldsBySocket.set(socket, { raw, subject, serialNumber });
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

/** As in Go, the last of several common names counts. */
export const commonNameOf = (name: PeerCertificate["subject"] | undefined): string | undefined =>
  [name?.CN].flat().at(-1);

export function commonNameIn(certificate: X509Certificate): string | undefined {
  // On Node.js 20, toLegacyObject() breaks node:tls unless that module is already loaded.
  process.getBuiltinModule("node:tls");
  return commonNameOf(certificate.toLegacyObject().subject);
}
