// Signs certificates on the client port, by the rules in docs/reference/security.md.
//
// A member responds only when a majority has the new record. Requests take turns and leave most of
// the thread's time to other clients, so a fleet that renews at once delays only itself.
import {
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  verify,
  X509Certificate,
} from "node:crypto";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../base/ports.ts";
import type { MemberService } from "../../member/service.ts";
import type { CertificatePair } from "../../net/certificateFiles.ts";
import { commonNameIn } from "../../net/remoteCertificate.ts";
import {
  familyOf,
  hostsFor,
  isClientName,
  originsFrom,
  serialOf,
} from "../../pki/clientCertificate.ts";
import { certify, yearMs } from "../../pki/issue.ts";
import type { PkiDirectory } from "../../pki/pkiDirectory.ts";
import { EnrollmentError, type Json, Status, textField } from "../../pki/protocol.ts";
import { issueTimeMs, type Rotation } from "../../pki/trustState.ts";
import {
  type ClientTerms,
  expiresMsOf,
  issuedMsOf,
  parseClientTerms,
} from "../../protocol/clientTerms.ts";
import { provenBytes } from "../../protocol/credentials.ts";
import { certificateRecordsMax, type TrustStore } from "./trustStore.ts";

/**
 * Limits a chain in which each certificate issued the next. Each link adds up to two origins.
 */
export const originsMax = 32;
/** After each step of a request, the next one waits this many times as long as that took. */
const pauseFactor = 2;
const pauseMsMax = 50;

interface IssuerParts {
  readonly member: Pick<MemberService, "auth" | "members" | "status">;
  readonly pki: PkiDirectory;
  readonly store: TrustStore;
  /** Exchanges the trust state with a majority, after a linearizable read. */
  readonly synchronize: () => Promise<void>;
  readonly log: Log;
}

export interface RemoteCaller {
  /** The caller's certificate, which TLS has verified. */
  readonly certificate: X509Certificate;
  readonly address: string;
  readonly isConnected: () => boolean;
}

interface Order extends ClientTerms {
  readonly name: string;
  readonly family?: string;
}

/** The values that are derived from the CA files. */
interface Authorities {
  readonly rotation: Rotation | undefined;
  readonly issuer: CertificatePair;
  readonly key: KeyObject;
  readonly ca: string;
  readonly fingerprints: readonly string[];
}

const invalid = (message: string): Error => new EnrollmentError(Status.invalid, message);

export class ClientIssuer {
  readonly #parts: IssuerParts;
  #authorities: Authorities | undefined;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(parts: IssuerParts) {
    this.#parts = parts;
  }

  authorities(): Json {
    const { ca, fingerprints } = this.#current();
    // A member without a leader may have missed changes of the membership.
    const endpoints = this.#parts.member.status().leader ? this.#endpoints() : [];
    return { ca, fingerprints, endpoints, nowMs: Date.now() };
  }

  /** The files are read only when the rotation has changed. */
  #current(): Authorities {
    const { pki, store } = this.#parts;
    const { rotation } = store;
    if (this.#authorities === undefined || this.#authorities.rotation !== rotation) {
      const issuer = pki.issuer("client-ca", rotation);
      const ca = pki.clientBundle(rotation);
      const fingerprints = pki.fingerprints(rotation);
      this.#authorities = { rotation, issuer, key: createPrivateKey(issuer.key), ca, fingerprints };
    }
    return this.#authorities;
  }

  async renew(caller: RemoteCaller, request: Json): Promise<Json> {
    const response = await this.#issue(caller, request, () => {
      const { certificate } = caller;
      const name = commonNameIn(certificate) ?? "";
      const family = familyOf(serialOf(certificate));
      return { ...parseClientTerms(certificate), name, family };
    });

    if (request.isAutomatic === true) this.#parts.store.onAutomaticRenewal(caller.certificate);
    return response;
  }

  /** The caller must have the role root. */
  async issue(caller: RemoteCaller, request: Json): Promise<Json> {
    const { store, member } = this.#parts;
    const { name, ttlMs, isRenewable } = request;
    if (typeof name !== "string" || !isClientName(name)) {
      throw invalid(
        `the name must have 1 to 64 printable characters; received ${JSON.stringify(name)}`,
      );
    }
    if (typeof ttlMs !== "number" || !(ttlMs >= 1000 && ttlMs <= 100 * yearMs)) {
      throw invalid(
        `ttlMs must be from one second to 100 years; received ${JSON.stringify(ttlMs)}`,
      );
    }

    const origins = originsFrom(caller.certificate);
    if (origins.length > originsMax) {
      throw invalid(
        "the client certificate ends too long a chain of remote issues: use --data-dir",
      );
    }

    const response = await this.#issue(caller, request, () => {
      // A revocation of the issuer's name finds only listed certificates.
      if (store.isFull) {
        const message = `the cluster lists ${certificateRecordsMax} certificates, which is the limit: use --data-dir`;
        throw new EnrollmentError(Status.conflict, message);
      }
      return { name, lifetimeMs: ttlMs, isRenewable: isRenewable === true, origins };
    });
    return { ...response, isUnknownUser: !member.auth.users.has(name) };
  }

  /** Logs a certificate that a member, or a command on its host, has signed. */
  log(certificate: X509Certificate, caller?: RemoteCaller): void {
    const serial = serialOf(certificate);
    const callerSerial = caller && serialOf(caller.certificate);
    const isRenewal = callerSerial !== undefined && familyOf(callerSerial) === familyOf(serial);

    this.#parts.log.info(`${isRenewal ? "renewed" : "issued"} client certificate`, {
      user: commonNameIn(certificate) ?? "",
      serial,
      expires: new Date(expiresMsOf(certificate)).toISOString(),
      ...(caller && {
        "requested-by": commonNameIn(caller.certificate) ?? "",
        "requested-with": serialOf(caller.certificate),
        "remote-addr": caller.address,
      }),
    });
  }

  /** @param createOrder runs immediately before the certificate is signed and listed. */
  async #issue(caller: RemoteCaller, request: Json, createOrder: () => Order): Promise<Json> {
    const { store, synchronize } = this.#parts;
    const certificate = await this.#inTurn(() => this.#sign(caller, request, createOrder()));
    await store.merge();
    await synchronize();

    return this.#inTurn(() => {
      // Either a concurrent revocation has arrived by now, or it will find the new record.
      this.#check(caller.certificate);
      this.log(certificate, caller);
      return { cert: `${certificate}`, ca: this.#current().ca, endpoints: this.#endpoints() };
    });
  }

  #inTurn<T>(step: () => T): Promise<T> {
    let startMs = 0;
    const result = this.#turn.then(async () => {
      await nextTurn();
      startMs = performance.now();
      return step();
    });

    const pause = (): Promise<void> =>
      sleep(Math.min(pauseMsMax, pauseFactor * (performance.now() - startMs)));
    this.#turn = result.then(pause, pause);
    return result;
  }

  #endpoints(): readonly string[] {
    return this.#parts.member.members().flatMap((one) => (one.isLearner ? [] : one.clientUrls));
  }

  #sign(caller: RemoteCaller, request: Json, order: Order): X509Certificate {
    const { store } = this.#parts;
    if (!caller.isConnected()) throw new Error("the client has closed its connection");
    this.#check(caller.certificate);
    const publicKey = provenKey(caller.certificate, request);

    const { issuer, key } = this.#current();
    const cert = certify(publicKey, key, {
      commonName: order.name,
      hosts: hostsFor(order),
      purposes: ["clientAuth"],
      issuer,
      serialPrefix: order.family,
      nowMs: issueTimeMs(store.index.revocationOf(order.name)),
      validMs: order.lifetimeMs,
    });

    const certificate = new X509Certificate(cert);
    if (certificate.validFromDate.getTime() > Date.now()) {
      const message = `${order.name} was revoked on a host whose clock was ahead, so a new certificate would be dated ${new Date(issuedMsOf(certificate)).toISOString()}`;
      throw new EnrollmentError(Status.conflict, message);
    }

    store.record(certificate, true);
    return certificate;
  }

  #check(certificate: X509Certificate): void {
    const { store, member } = this.#parts;
    const name = commonNameIn(certificate) ?? "";
    const hasUser = !member.auth.isEnabled || member.auth.users.has(name);
    const error = hasUser
      ? store.renewalError(certificate)
      : `no user is named ${JSON.stringify(name)}`;
    if (error !== undefined) throw new EnrollmentError(Status.denied, error);
  }
}

function provenKey(certificate: X509Certificate, request: Json): KeyObject {
  const text = textField(request, "publicKey", /^-----BEGIN PUBLIC KEY-----\n/);
  const proof = Buffer.from(textField(request, "proof"), "base64");
  if (!verify("sha256", provenBytes(text), certificate.publicKey, proof)) {
    const message =
      "the request must be signed with the key of the connection's certificate: connect without a proxy";
    throw new EnrollmentError(Status.denied, message);
  }

  try {
    const key = createPublicKey(text);
    if (key.asymmetricKeyDetails?.namedCurve === "prime256v1") return key;
  } catch {
    // An unparsable key gets the same error as a key of the wrong type.
  }
  throw invalid('the field "publicKey" must be a P-256 key');
}
