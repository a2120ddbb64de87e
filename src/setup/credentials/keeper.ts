// Keeps the directory of a running client up to date, as `credentials renew --daemon` does. Its
// requests are probes, which affect no call and do not keep the process alive. The client notices
// the changed files as it does those of any other process.
import { X509Certificate } from "node:crypto";
import { lstatSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { attempt } from "../../base/attempt.ts";
import { errorMessage } from "../../base/builtins.ts";
import { utf8Text } from "../../base/bytes.ts";
import type { ConnectOptions } from "../../client/connect.ts";
import type { MemberConnection } from "../../client/connection/memberConnection.ts";
import { keyAddress } from "../../client/connection/memberPool.ts";
import type { SocketChannel } from "../../client/connection/socketChannel.ts";
import {
  credentialNames,
  endpointsIn,
  hasSameUrls,
  membersName,
  parseEndpoints,
} from "../../client/credentialDirectory.ts";
import { ProcessHold, quietTimer, realTime } from "../../client/platform.ts";
import { warnOnce } from "../../client/warnOnce.ts";
import type { Json } from "../../pki/protocol.ts";
import { expiresMsOf, parseClientTerms } from "../../protocol/clientTerms.ts";
import { credentialsPath } from "../../protocol/credentials.ts";
import { choosePollMs, findDueMs, findRemainingMs, splitCas } from "./schedule.ts";

/** A script that ends during a renewal waits this long for it, or it could never be renewed. */
const holdMsMax = 2_000;
const retryMsMax = 3_600_000;
/** After a CA rotation, a renewal can be due long before the certificate ends. */
const quietFailureMsMax = 600_000;

export class DirectoryKeeper {
  readonly #directory: string;
  readonly #channel: SocketChannel;
  readonly #options: ConnectOptions;
  readonly #startMs = realTime.nowMs();

  #timer: { stop(): void } | undefined;
  #isChecking = false;
  /** The certificate that the file last had. */
  #loaded: { readonly text: string; readonly certificate: X509Certificate } | undefined;
  /** The failures to renew that certificate. */
  #failure: { readonly sinceMs: number; readonly retryAtMs: number } | undefined;
  /** The CAs of the file and of the member with which that certificate was last found current. */
  #currentCas: string | undefined;

  /** @param options those of the channel. */
  constructor(directory: string, channel: SocketChannel, options: ConnectOptions) {
    this.#directory = directory;
    this.#channel = channel;
    this.#options = options;
  }

  /**
   * Runs until the channel is closed. A short script ends before the first timer. After a
   * suspension, the timer fires while the connections are dead. So each new one starts a check.
   */
  start(): void {
    this.#channel.onConnection(() => void this.#check());
    this.#channel.listen({ onClose: () => this.#timer?.stop(), onTimePassed: async () => {} });
    this.#schedule();
  }

  #schedule(): void {
    const certificate = this.#loaded?.certificate;
    const lifetimeMs = certificate && parseClientTerms(certificate).lifetimeMs;
    const delayMs = choosePollMs(lifetimeMs, realTime.nowMs() - this.#startMs);
    this.#timer?.stop();
    if (!this.#channel.closed) this.#timer = quietTimer(() => void this.#check(), delayMs);
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;

    // An open connection leads to the client's cluster. Over gRPC, it may end at a proxy or at etcd.
    const preferred = this.#channel.preferredConnection;
    const connection = preferred?.wasOpen && preferred.hasReachedMember ? preferred : undefined;
    const response = fetchAuthorities(connection);
    const steps = [
      () => this.#renewIfDue(connection, response),
      async () =>
        this.#followMembers(endpointsIn(await response), keyAddress(connection?.key ?? "")),
    ];
    // Nothing may reach the program. The next check repeats a step that has failed.
    await response.catch(() => {});
    for (const step of steps) await step().catch(() => {});

    this.#isChecking = false;
    this.#schedule();
  }

  async #renewIfDue(
    connection: MemberConnection | undefined,
    authorities: Promise<Json>,
  ): Promise<void> {
    const certificate = this.#loadCertificate();
    if (certificate === undefined || !parseClientTerms(certificate).isRenewable) return;

    const isDue = await authorities.then(
      (response) => this.#isDue(certificate, response),
      () => findDueMs(certificate) <= Date.now() && !this.#channel.closed,
    );
    if (!isDue || realTime.nowMs() < (this.#failure?.retryAtMs ?? 0)) return;

    let pauseMsMax = 0;
    try {
      const { added } = splitCas(this.#read(credentialNames.ca), await authorities);
      // A lost connection must not delay the renewal on the next one.
      pauseMsMax = retryMsMax;
      if (connection) await this.#renew(certificate, keyAddress(connection.key), added);
    } catch (error) {
      this.#onFailure(certificate, error, pauseMsMax);
    }
  }

  #isDue(certificate: X509Certificate, response: Json): boolean {
    const ca = this.#read(credentialNames.ca);
    const cas = `${ca}${response.ca}`;
    // Parsing the CAs and verifying the signature would be most of an idle client's work.
    if (cas === this.#currentCas) return findDueMs(certificate) <= Number(response.nowMs);

    // A file without any CA of this cluster is meant for a proxy, or for another cluster.
    const { own } = splitCas(ca, response);
    if (own !== "" && findRemainingMs(certificate, own, response) === 0) return true;
    this.#currentCas = cas;
    return findDueMs(certificate) <= Number(response.nowMs);
  }

  /** @returns undefined if the program has chosen another certificate than the directory's. */
  #loadCertificate(): X509Certificate | undefined {
    const { cert, key, certFile = "", keyFile = "", ...others } = this.#options.tls ?? {};
    const isOwn =
      resolve(certFile) === join(this.#directory, credentialNames.cert) &&
      resolve(keyFile) === join(this.#directory, credentialNames.key);
    if (!isOwn || cert || key || "pfx" in others || "secureContext" in others) return undefined;

    const text = this.#read(credentialNames.cert);
    if (text !== this.#loaded?.text) {
      this.#loaded = { text, certificate: new X509Certificate(text) };
      this.#failure = undefined;
      this.#currentCas = undefined;
    }
    return this.#loaded.certificate;
  }

  async #renew(certificate: X509Certificate, address: string, addedCas: string): Promise<void> {
    const hold = new ProcessHold();
    hold.set(true);
    const timer = quietTimer(() => hold.set(false), holdMsMax);

    try {
      const { renewDirectory } = await import("./updates.ts");
      await renewDirectory(this.#directory, { certificate, addedCas, address }, this.#options);
    } finally {
      timer.stop();
      hold.set(false);
    }
  }

  #onFailure(certificate: X509Certificate, error: unknown, pauseMsMax: number): void {
    const { lifetimeMs } = parseClientTerms(certificate);
    const nowMs = realTime.nowMs();
    const sinceMs = this.#failure?.sinceMs ?? nowMs;
    const failingMs = nowMs - sinceMs;
    this.#failure = {
      sinceMs,
      retryAtMs: nowMs + Math.min(failingMs, lifetimeMs / 60, pauseMsMax),
    };

    // Until then, a daemon with more rights than this program may still renew the certificate.
    const expiresMs = expiresMsOf(certificate);
    if (expiresMs - Date.now() > lifetimeMs / 4 && failingMs < quietFailureMsMax) return;
    warnOnce(
      `the certificate in ${this.#directory} expires at ${new Date(expiresMs).toISOString()}, and its renewal has failed`,
      () => `correct the cause, or run quorlet credentials renew (${errorMessage(error)})`,
      "QUORLET_RENEWAL_FAILED",
    );
  }

  /** @param address that of the member that has listed them. */
  async #followMembers(members: string, address: string): Promise<void> {
    const listed = parseEndpoints(this.#read("endpoints"));
    // The directory may by now be that of another cluster, and the members' own URLs may be
    // unreachable from here.
    if (!hasAddress(listed, address) || !hasAddress(members, address)) return;

    const recorded = attempt(() => parseEndpoints(this.#read(membersName)));
    // Without a record, only a list of exactly the members is known not to be a person's choice.
    const isGenerated = recorded === listed || (recorded !== "" && listed === members);
    const isCurrent = recorded === listed && hasSameUrls(listed, members);
    if (!isGenerated || isCurrent) return;
    if (lstatSync(join(this.#directory, "endpoints")).isSymbolicLink()) return;

    const { saveEndpoints } = await import("./updates.ts");
    await saveEndpoints(this.#directory, members);
  }

  #read(name: string): string {
    return readFileSync(join(this.#directory, name), "utf8");
  }
}

/** @param address in the channel's form, which is normalized unless it is a tunnel's URL. */
const hasAddress = (list: string, address: string): boolean =>
  list.split(",").some((url) => url === address || URL.parse(url)?.href === address);

async function fetchAuthorities(connection: MemberConnection | undefined): Promise<Json> {
  if (connection === undefined) {
    throw new Error("the client has no direct connection to a member of Quorlet");
  }

  const request = { path: credentialsPath("Authorities"), omitsToken: true };
  return JSON.parse(utf8Text(await connection.probes.request(request)));
}
