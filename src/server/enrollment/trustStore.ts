// One member's copy of the trust state. It stores changes, keeps the member's certificates current,
// and closes the connections that are no longer trusted.
import { createHash, X509Certificate } from "node:crypto";
import type { Log } from "../../base/ports.ts";
import { backdateMs } from "../tls/issue.ts";
import { OpenConnections } from "../tls/openConnections.ts";
import { commonNameIn } from "../tls/remoteCertificate.ts";
import { localCommandHost, type MemberSubject, type PkiDirectory } from "./pkiDirectory.ts";
import {
  type AuthorityName,
  acceptedAuthorities,
  type CertificateRecord,
  generationOf,
  mergeTrust,
  type Rotation,
  type TrustState,
} from "./trustState.ts";

/** The limit of listed certificates, and separately that of revocations. */
export const certificateRecordsMax = 10_000;

export class TrustStore {
  readonly clients = new OpenConnections((certificate) => this.#clientError(certificate));
  readonly peers = new OpenConnections((certificate) => this.#issuerError(certificate, "peer-ca"));
  readonly #pki: PkiDirectory;
  readonly #subject: MemberSubject;
  readonly #log: Log;
  #state: TrustState;
  #digest = "";
  #bySerial = new Map<string, CertificateRecord>();
  #revokedUntilMs = new Map<string, number>();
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

  /** Lists a client certificate from the next `merge` on, unless the list is full. */
  record(certificate: X509Certificate): void {
    const serial = serialOf(certificate);
    const known = this.#bySerial.get(serial);
    if ((known !== undefined && known.expiresMs > 0) || this.#seen.has(serial)) return;
    if (this.#bySerial.size + this.#seen.size >= certificateRecordsMax) return;
    const isOld = this.#issuers["client-ca"]?.slice(1).some((ca) => certificate.checkIssued(ca));
    this.#seen.set(serial, {
      serial,
      name: commonNameIn(certificate) ?? "",
      expiresMs: Date.parse(certificate.validTo),
      generation: generationOf(this.#state) - (isOld ? 1 : 0),
      revoked: false,
    });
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

  #clientError(certificate: X509Certificate): string | undefined {
    const issuerError = this.#issuerError(certificate, "client-ca");
    if (issuerError !== undefined) return issuerError;
    const issuedMs = issuedMsOf(certificate);
    const untilMs =
      this.#revokedUntilMs.size > 0
        ? this.#revokedUntilMs.get(commonNameIn(certificate) ?? "")
        : undefined;
    if (this.#bySerial.get(serialOf(certificate))?.revoked || issuedMs <= (untilMs ?? -Infinity)) {
      return `client certificate ${serialOf(certificate)} is revoked`;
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

const serialOf = ({ serialNumber }: X509Certificate): string => serialNumber.toLowerCase();

const issuedMsOf = ({ validFrom }: X509Certificate): number => Date.parse(validFrom) + backdateMs;

/** The parts of a state that can end a connection. */
const restrictionsOf = ({ rotation, certificates, names }: TrustState): string =>
  JSON.stringify([rotation?.id, rotation?.phase, certificates.filter((one) => one.revoked), names]);
