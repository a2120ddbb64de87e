// Peer TLS: etcd's --peer-… flags as Node's settings. One certificate serves incoming and outgoing
// connections, unless there is a separate one for outgoing ones.

import type { Socket } from "node:net";
import { checkServerIdentity, TLSSocket } from "node:tls";
import type { Log } from "../../base/ports.ts";
import { systemClock } from "../../base/system.ts";
import { coversHost } from "../../net/hostNames.ts";
import { remoteCertificate } from "../../net/remoteCertificate.ts";
import type { OutgoingTls } from "../../net/secureStream.ts";
import type { OpenConnections } from "./openConnections.ts";
import { callerAddressFault } from "./peerAddress.ts";
import { type AutoTls, type ServerTlsSettings, TlsAcceptor } from "./tlsAcceptor.ts";
import { TlsFiles, type TlsSource } from "./tlsFiles.ts";

/** Issuers, versions and cipher suites apply to both directions. */
export interface PeerTlsSettings extends ServerTlsSettings {
  /** Certificate for outgoing connections, in place of `certFile` and `keyFile`. */
  readonly clientCertFile?: string;
  readonly clientKeyFile?: string;
  /** Accept callers' certificates from any address, whatever hosts and addresses they name. */
  readonly skipAddressCheck?: boolean;
}

const skipFlag = "--experimental-peer-skip-client-san-verification";

export class PeerTls {
  /** Accepts incoming connections, and decides about the certificates of outgoing ones too. */
  readonly gate: TlsAcceptor;
  readonly #isAuto: boolean;
  readonly #skipAddressCheck: boolean;
  readonly #hasTrustedCa: boolean;
  /** The certificates for outgoing connections. */
  readonly #files: TlsFiles;

  /** @throws {CertificateFileError} for unusable files; OpenSSL's error for cipher suites. */
  constructor(settings: PeerTlsSettings | AutoTls, log: Log, connections?: OpenConnections) {
    this.#isAuto = "auto" in settings;
    this.#skipAddressCheck = "skipAddressCheck" in settings && settings.skipAddressCheck === true;
    this.#hasTrustedCa = "trustedCaFile" in settings && settings.trustedCaFile !== undefined;
    this.gate = new TlsAcceptor({ settings, log, clock: systemClock, connections });
    this.#files = new TlsFiles(outgoingTlsSource(settings), log);
  }

  /**
   * Looks up names, so call it only after the TLS handshake, for the caller's first request.
   * @returns why the certificate does not fit the caller's address.
   */
  async addressFault(socket: Socket): Promise<string | undefined> {
    const isRequired = this.gate.requiresClientCert && !this.#skipAddressCheck;
    if (!isRequired || !(socket instanceof TLSSocket)) return undefined;

    const { remoteAddress } = socket;
    const certificate = remoteCertificate(socket);
    if (remoteAddress === undefined || certificate === undefined) return "connection closed";

    // Node throws for names that it cannot parse.
    const reason = await callerAddressFault(certificate, remoteAddress).catch(
      (error) => `${error}`,
    );
    if (reason === undefined) return undefined;

    const fault = `${reason} (${skipFlag} disables this check)`;
    this.gate.warn(socket, fault);
    return fault;
  }

  /** The TLS URLs among these for which peers would reject this member's certificate. */
  uncoveredUrls(urls: readonly string[]): readonly string[] {
    const certificate = this.#isAuto ? undefined : this.gate.certificate?.toLegacyObject();
    return urls.filter((url) => {
      const host = /^(?:https|wss):\/\/\[?([^/\]]+)\]?:\d/.exec(url)?.[1];
      if (!certificate || !host || coversHost(certificate.subjectaltname, host)) return false;
      return checkServerIdentity(host, certificate) !== undefined;
    });
  }

  /** Options for one outgoing connection, with the present certificates. */
  callOptions(): OutgoingTls {
    this.#files.refresh();
    const { context, issuers } = this.#files;
    return {
      secureContext: context,
      listIssuers: () => issuers,
      admit: (socket, needsSecondCheck) => {
        this.gate.refresh();
        return this.gate.admit(socket, { purpose: "serverAuth", needsSecondCheck })?.reason;
      },
      // The option is explicit, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect.
      ...(this.#hasTrustedCa && { rejectUnauthorized: true }),
      ...(this.#isAuto && { rejectUnauthorized: false }),
    };
  }
}

function outgoingTlsSource(settings: PeerTlsSettings | AutoTls): TlsSource {
  if ("auto" in settings) return { ...settings, verifiesRemote: false };
  const { clientCertFile = settings.certFile, clientKeyFile = settings.keyFile } = settings;
  const { crlFile: _readByTheGate, ...both } = settings;
  return { ...both, certFile: clientCertFile, keyFile: clientKeyFile, verifiesRemote: true };
}
