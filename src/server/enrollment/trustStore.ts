// One member's copy of the trust state. It stores changes, keeps the member's certificates current,
// and closes the connections that are no longer trusted.
//
// Certificates are checked after each handshake, and on all open connections when a revocation or a
// phase arrives, so requests cost nothing more. Revocations are kept until their CA is retired.
//
// A member stores a rotation's phase, derives the other key files from it, and only then confirms
// it. It derives them again at each start, which repairs a crash between the writes.
import { createHash, X509Certificate } from "node:crypto";
import type { Log } from "../../base/ports.ts";
import { OpenConnections } from "../tls/openConnections.ts";
import { commonNameIn } from "../tls/remoteCertificate.ts";
import {
  expiresMsOf,
  issuedMsOf,
  localCommandHost,
  serialOf,
  termsOf,
} from "./clientCertificate.ts";
import { fingerprintOf, type MemberSubject, type PkiDirectory } from "./pkiDirectory.ts";
import { listOf } from "./protocol.ts";
import {
  type AuthorityName,
  acceptedAuthorities,
  type CertificateRecord,
  descendsFrom,
  generationOf,
  mergeTrust,
  type Rotation,
  revokedFamilies,
  type TrustState,
} from "./trustState.ts";

/** The limit of listed certificates, and separately that of revocations. */
export const certificateRecordsMax = 10_000;

export class TrustStore {
  readonly clients = new OpenConnections((certificate) => this.clientError(certificate));
  readonly peers = new OpenConnections((certificate) => this.#issuerError(certificate, "peer-ca"));
  readonly #pki: PkiDirectory;
  readonly #subject: MemberSubject;
  readonly #log: Log;
  #state: TrustState;
  #digest = "";
  #bySerial = new Map<string, CertificateRecord>();
  #revokedUntilMs = new Map<string, number>();
  #revokedFamilies: ReadonlySet<string> = new Set();
  #issuers: Partial<Record<AuthorityName, readonly X509Certificate[]>> = {};
  /** Certificates that clients have presented and the state does not list yet. */
  readonly #seen = new Map<string, CertificateRecord>();
  #savedDigest: string;
  /** The rotation that the certificate files reflect. */
  #installed: Rotation | undefined;
  #issuedMs: number;
  #saved = Promise.resolve();

  constructor(pki: PkiDirectory, subject: MemberSubject, log: Log) {
    this.#pki = pki;
    this.#subject = subject;
    this.#log = log;
    this.#state = pki.readTrust();
    this.#index();
    this.#savedDigest = this.#digest;
    // After a crash, the files can be older than the state, so the first save writes them again.
    this.#issuedMs = issuedMsOf(new X509Certificate(pki.read("peer").cert));
  }

  get state(): TrustState {
    return this.#state;
  }

  /** Equal on members whose states are equal. */
  get digest(): string {
    return this.#digest;
  }

  /** Whether no further certificate can be listed. */
  get isFull(): boolean {
    return this.#bySerial.size + this.#seen.size >= certificateRecordsMax;
  }

  /**
   * Lists a client certificate from the next `merge` on, unless the list is full.
   * @param isRemote whether this member has just signed it for a client.
   */
  record(certificate: X509Certificate, isRemote = false): void {
    const serial = serialOf(certificate);
    const known = this.#bySerial.get(serial);
    if (known?.terms !== undefined || this.#seen.has(serial)) return;
    if (known === undefined && this.isFull) return;
    this.#seen.set(serial, {
      serial,
      name: commonNameIn(certificate) ?? "",
      expiresMs: expiresMsOf(certificate),
      generation: generationOf(this.#state) - (this.#hasOldIssuer(certificate) ? 1 : 0),
      revoked: false,
      terms: { ...termsOf(certificate), fingerprint: fingerprintOf(`${certificate}`), isRemote },
    });
  }

  /** @returns why no other certificate may be obtained with this one; undefined if that is allowed. */
  renewalError(certificate: X509Certificate): string | undefined {
    const error = this.clientError(certificate);
    if (error !== undefined) return error;
    if (!termsOf(certificate).isRenewable) return "the client certificate is not renewable";
    const { rotation } = this.#state;
    if (rotation === undefined || !this.#hasOldIssuer(certificate)) return undefined;
    if (rotation.overlapMs === 0)
      return "the client certificate's CA is being replaced without an overlap";
    // Whoever has the old CA key can copy a serial number, but not a fingerprint.
    const fingerprint = fingerprintOf(`${certificate}`);
    const terms = this.#bySerial.get(serialOf(certificate))?.terms;
    const isRemote = terms?.isRemote === true && terms.fingerprint === fingerprint;
    if (isRemote || listOf(rotation.listedClients).includes(fingerprint)) return undefined;
    return "the client certificate was not listed when the rotation of its CA started";
  }

  /** The signature decides, because the holder of a CA key can name any issuer. */
  #hasOldIssuer(certificate: X509Certificate): boolean {
    const [current] = this.#issuers["client-ca"] ?? [];
    return current !== undefined && !certificate.verify(current.publicKey);
  }

  /** Closes the connections of clients whose certificate has expired. */
  closeExpired(): void {
    const clients = this.clients.closeExpired(Date.now());
    if (clients > 0) this.#log.info("closed connections with expired certificates", { clients });
  }

  /**
   * Revocations apply immediately. Resolves when the state is on disk and the certificate files
   * reflect it. Without a change, it retries failed writes and renews certificates that are due.
   */
  merge(change?: Partial<TrustState>): Promise<void> {
    if (change !== undefined || this.#seen.size > 0) {
      const before = this.#state;
      const certificates = [...(change?.certificates ?? []), ...this.#seen.values()];
      this.#seen.clear();
      this.#state = mergeTrust(before, { ...change, certificates }, Date.now());
      this.#index();
      if (restrictionsOf(before) !== restrictionsOf(this.#state)) void this.#closeUntrusted();
    }
    const save = (): Promise<void> => this.#save();
    this.#saved = this.#saved.then(save, save);
    return this.#saved;
  }

  async #save(): Promise<void> {
    const [state, digest, nowMs] = [this.#state, this.#digest, Date.now()];
    if (digest !== this.#savedDigest) await this.#pki.saveTrust(state);
    this.#savedDigest = digest;
    const { rotation } = state;
    const isFresh = nowMs >= this.#issuedMs && nowMs < this.#issuedMs + this.#subject.validMs / 2;
    if (isFresh && rotation === this.#installed) return;
    await this.#pki.renew(this.#subject);
    if (rotation !== undefined && rotation !== this.#installed) {
      const { generation, phase } = rotation;
      this.#log.info("installed certificate authorities", { generation, phase });
    }
    this.#installed = rotation;
    this.#issuedMs = nowMs;
  }

  #index(): void {
    const { rotation, certificates, names } = this.#state;
    const json = JSON.stringify([rotation, certificates, names]);
    this.#digest = createHash("sha256").update(json).digest("base64url");
    this.#bySerial = new Map(certificates.map((record) => [record.serial, record]));
    this.#revokedUntilMs = new Map(names.map(({ name, untilMs }) => [name, untilMs]));
    this.#revokedFamilies = revokedFamilies(certificates);
    if (rotation === undefined) return;
    const parse = (name: AuthorityName): readonly X509Certificate[] =>
      acceptedAuthorities(rotation, name).map((pem) => new X509Certificate(pem));
    this.#issuers = { "peer-ca": parse("peer-ca"), "client-ca": parse("client-ca") };
  }

  async #closeUntrusted(): Promise<void> {
    const [peers, clients] = await Promise.all([this.peers.recheck(), this.clients.recheck()]);
    if (peers + clients === 0) return;
    this.#log.info("closed connections with revoked or replaced certificates", { peers, clients });
  }

  /** @returns why a certificate that TLS has accepted is rejected; otherwise it is listed. */
  clientError(certificate: X509Certificate): string | undefined {
    const serial = serialOf(certificate);
    // TLS does not check the dates again when it resumes a session.
    if (expiresMsOf(certificate) <= Date.now()) {
      return `client certificate ${serial} has expired at ${new Date(expiresMsOf(certificate)).toISOString()}`;
    }
    const issuerError = this.#issuerError(certificate, "client-ca");
    if (issuerError !== undefined) return issuerError;
    const issuedMs = issuedMsOf(certificate);
    const untilMs =
      this.#revokedUntilMs.size > 0
        ? this.#revokedUntilMs.get(commonNameIn(certificate) ?? "")
        : undefined;
    const isRevoked = descendsFrom(this.#revokedFamilies, { serial, terms: termsOf(certificate) });
    if (isRevoked || issuedMs <= (untilMs ?? -Infinity)) {
      return `client certificate ${serial} is revoked`;
    }
    if (!certificate.subjectAltName?.includes(localCommandHost)) this.record(certificate);
    return undefined;
  }

  /** TLS has checked the issuer too, but against the CAs at the start of the handshake. */
  #issuerError(certificate: X509Certificate, name: AuthorityName): string | undefined {
    const isAccepted = this.#issuers[name]?.some((ca) => certificate.verify(ca.publicKey)) ?? true;
    return isAccepted ? undefined : "failed to verify certificate: its CA has been replaced";
  }
}

/** The parts of a state that can end a connection. */
const restrictionsOf = ({ rotation, certificates, names }: TrustState): string =>
  JSON.stringify([rotation?.id, rotation?.phase, certificates.filter((one) => one.revoked), names]);
