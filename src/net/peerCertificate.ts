// Reads the certificate of a connection's remote end before it is trusted.
//
// On early releases of Node.js 26, `getPeerCertificate()` crashes the process if the key is on a
// curve without a NIST name, such as secp256k1. Anyone can present such a certificate, even if the
// handshake then fails, and npm only warns about such a release. `getPeerX509Certificate()` is no
// alternative: it removes certificates from the connection's chain.
import { X509Certificate } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";

/** OpenSSL's names of the curves that also have a NIST name. */
const nistCurve =
  /^(prime(192|256)v1|secp(224|384|521)r1|sect(163|233|283|409|571)k1|sect163r2|sect(233|283|409|571)r1)$/;

/** The DER tags of a session as OpenSSL encodes it, and of the remote certificate in it. */
const Tag = { session: 0x30, certificate: 0xa3 } as const;
/** Enough for 16 MiB, which is more than OpenSSL accepts in a handshake. */
const lengthBytesMax = 3;

/**
 * @returns no fields without a certificate, after a failed handshake, or for a destroyed socket;
 * no names for a key on another curve.
 */
export function readUnverifiedCertificate(socket: TLSSocket): Partial<PeerCertificate> {
  // `getSession()` crashes the process once Node.js has freed the state of a destroyed socket.
  const session = socket.destroyed ? undefined : socket.getSession();
  if (!session) return {};

  const certificate = certificateInSession(session);
  if (certificate === undefined || !hasOtherCurve(certificate)) return socket.getPeerCertificate();

  const { raw, serialNumber, validFrom, validTo } = certificate;
  return { raw, serialNumber, valid_from: validFrom, valid_to: validTo };
}

function hasOtherCurve(certificate: X509Certificate): boolean {
  try {
    const { asymmetricKeyType, asymmetricKeyDetails } = certificate.publicKey;
    return asymmetricKeyType === "ec" && !nistCurve.test(asymmetricKeyDetails?.namedCurve ?? "");
  } catch {
    // OpenSSL cannot read the key, so Node.js does not describe it.
    return false;
  }
}

/** @returns undefined if the session has none, or has an unknown format. */
function certificateInSession(session: Buffer): X509Certificate | undefined {
  // Some releases of Node.js put a header with the host name before a client's session.
  const offset = session.findIndex(
    (tag, at) => tag === Tag.session && readElement(session, at)?.end === session.length,
  );
  const sequence = readElement(session, offset);

  let field = sequence && readElement(session, sequence.start);
  while (field !== undefined && field.tag !== Tag.certificate) {
    field = readElement(session, field.end);
  }
  return field && new X509Certificate(session.subarray(field.start, field.end));
}

/** A DER element, with the offsets of its content. */
interface Element {
  readonly tag: number;
  readonly start: number;
  readonly end: number;
}

function readElement(der: Buffer, at: number): Element | undefined {
  const [tag, first] = [der[at], der[at + 1]];
  if (tag === undefined || first === undefined) return undefined;

  const lengthBytes = Math.max(0, first - 0x80);
  const start = at + 2 + lengthBytes;
  if (lengthBytes > lengthBytesMax || start > der.length) return undefined;

  const length = lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes);
  return { tag, start, end: start + length };
}
