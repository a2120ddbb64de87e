// `quorlet credentials renew`: replaces a client's certificate once, or whenever that is due.
import { spawn } from "node:child_process";
import type { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "../../base/builtins.ts";
import { StatusCode } from "../../base/errors.ts";
import { StartError } from "../../base/startError.ts";
import { formatUtc } from "../../base/time/pointInTime.ts";
import { withoutHostMember } from "../../cli/connection/target.ts";
import { parseProxyFlag } from "../../cli/globals.ts";
import { endpointsIn } from "../../client/credentialDirectory.ts";
import { setupCommands } from "../../commandLine/catalog/setupCommands.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { readCertificates } from "../../net/certificateFiles.ts";
import { commonNameIn } from "../../net/remoteCertificate.ts";
import { serialOf } from "../../pki/clientCertificate.ts";
import { errorReason } from "../../pki/protocol.ts";
import { expiresMsOf, parseClientTerms } from "../../protocol/clientTerms.ts";
import { CredentialFiles } from "../../setup/credentialFiles.ts";
import { type Obtained, renewFiles } from "../../setup/credentials/renewal.ts";
import { choosePollMs, findRemainingMs, retryMsMin } from "../../setup/credentials/schedule.ts";
import { RepeatedWarning } from "../../telemetry/repeatedWarning.ts";
import { printInfo, printWarning } from "../output/print.ts";
import { openRemote } from "./remoteAccess.ts";
import type { RemoteCredentials } from "./remoteCredentials.ts";
import type { SetupLine } from "./setupLine.ts";

/** A command that hangs must not prevent the next renewal. */
const commandMsMin = 10_000;
const commandMsMax = 300_000;
/** How long a single renewal waits while the member serves other clients' renewals. */
const busyMsMax = 600_000;
/** After an error with one of these codes, repeating the request cannot help. */
const finalCodes: readonly unknown[] = [StatusCode.permissionDenied, StatusCode.invalidArgument];

/** The files of a directory as they were at one moment, and a connection that uses them. */
class LoadedCredentials {
  readonly certificate: X509Certificate;
  readonly #files: CredentialFiles;
  readonly #endpoints: string | undefined;
  readonly #httpProxy: string;
  readonly #listedEndpoints: string;
  readonly #warning = new RepeatedWarning(printWarning);
  #remote: RemoteCredentials | undefined;

  /** @param endpoints replace those that the directory lists. */
  constructor(files: CredentialFiles, endpoints: string | undefined, httpProxy: string) {
    const [certificate] = readCertificates(files.file("cert"));
    if (certificate === undefined) throw new StartError(`${files.file("cert")} has no certificate`);
    if (!endpoints && files.endpoints === "") {
      throw usageError(`--endpoints is required, because ${files.path} does not list any`);
    }

    this.certificate = certificate;
    this.#files = files;
    this.#endpoints = endpoints;
    this.#httpProxy = httpProxy;
    this.#listedEndpoints = files.endpoints;
  }

  equals(other: LoadedCredentials): boolean {
    return (
      this.certificate.raw.equals(other.certificate.raw) &&
      this.#listedEndpoints === other.#listedEndpoints
    );
  }

  get hasExpired(): boolean {
    return expiresMsOf(this.certificate) <= Date.now();
  }

  /** @returns the time until a renewal is due, by the member's clock; 0 if the CAs have changed. */
  async remainingMs(): Promise<number> {
    const response = await (await this.#connect()).call("Authorities");
    await this.#saveEndpoints(endpointsIn(response));

    return findRemainingMs(this.certificate, this.#files.read().ca, response);
  }

  /** @returns false if another process is renewing the certificate, or has done so. */
  async renew(): Promise<boolean> {
    const obtain = async (): Promise<Obtained> => (await this.#connect()).obtain("Renew");
    const renewed = await renewFiles(this.#files, this.certificate, obtain);
    if (renewed === undefined) return false;

    await this.#saveEndpoints(renewed.endpoints);
    const name = commonNameIn(this.certificate);
    printInfo(`Renewed the certificate of ${name} until ${formatUtc(renewed.expiresMs)}.`);
    return true;
  }

  close(): void {
    this.#remote?.close();
  }

  /** A failure must not prevent a renewal, or the command after it. */
  async #saveEndpoints(endpoints: string): Promise<void> {
    // The directory of an earlier release lists none.
    if (this.#endpoints && this.#listedEndpoints) return;
    await this.#files
      .saveEndpoints(endpoints)
      .then((isSaved) => {
        if (isSaved || this.#files.hasMembersRecord || this.#listedEndpoints === endpoints) return;
        this.#warning.failed(
          `${this.#files.path} lists other endpoints than the members' URLs, and keeps them. To follow the members, replace the contents of its file "endpoints" with ${endpoints}`,
        );
      })
      .catch((error) => this.#warning.failed(errorReason(error)));
  }

  async #connect(): Promise<RemoteCredentials> {
    const files = this.#files;
    if (this.hasExpired) {
      const time = formatUtc(expiresMsOf(this.certificate));
      throw new StartError(
        `${files.file("cert")} has expired at ${time}: issue a new certificate with quorlet credentials NAME`,
      );
    }

    const flags = {
      endpoints: this.#endpoints || files.endpoints,
      cacert: files.file("ca"),
      cert: files.file("cert"),
      key: files.file("key"),
      "http-proxy": this.#httpProxy,
    };
    // The other variables, such as a user, do not describe this certificate.
    const { ETCDCTL_COMMAND_TIMEOUT } = process.env;
    const variables = ETCDCTL_COMMAND_TIMEOUT ? { ETCDCTL_COMMAND_TIMEOUT } : {};
    this.#remote ??= await openRemote(new Map(Object.entries(flags)), variables);
    return this.#remote;
  }
}

export async function renewCredentials(line: SetupLine<"credentials">): Promise<void> {
  const { operands, given, settings } = line;
  const unused = [...given.keys()].find(
    (flag) => !(flag in setupCommands["credentials renew"].flags),
  );
  if (unused !== undefined) throw usageError(`--${unused} cannot be used with credentials renew`);

  const files = new CredentialFiles(operands[0] ?? "");
  const httpProxy = given.get("http-proxy") || (process.env.ETCDCTL_HTTP_PROXY ?? "");
  // Reject an invalid proxy now, instead of at the first connection.
  parseProxyFlag(httpProxy, process.env);
  const endpoints = given.get("endpoints") || process.env.ETCDCTL_ENDPOINTS;
  const open = (): LoadedCredentials => new LoadedCredentials(files, endpoints, httpProxy);
  const command = given.get("exec") ?? "";

  if (settings.bool("daemon")) return keepRenewed(open, files, command);
  await renewWhenServed(open);
  await runCommand(command, commandMsMax);
}

async function renewWhenServed(open: () => LoadedCredentials): Promise<void> {
  const warning = new RepeatedWarning(printWarning);
  const endMs = performance.now() + busyMsMax;

  for (;;) {
    const loaded = open();
    let waitMs = retryMsMin;
    try {
      if (await loaded.renew()) return;
      if (performance.now() > endMs) throw new StartError("the directory stays locked");
    } catch (error) {
      const isBusy = errorCode(error) === StatusCode.resourceExhausted;
      if (!isBusy || performance.now() > endMs) throw error;
      warning.failed(`${errorReason(error)}; retrying`);
      waitMs = choosePollMs();
    } finally {
      loaded.close();
    }
    await sleep(waitMs);
  }
}

/** Rejects only if no retry can succeed. */
async function keepRenewed(
  open: () => LoadedCredentials,
  files: CredentialFiles,
  command: string,
): Promise<never> {
  // The first process of a container would otherwise ignore these. Stopping is always safe.
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(0));

  let loaded = open();
  // The first renewal may be months away.
  await files.checkReplaceable();
  const reloader = new Reloader(command, files, loaded.certificate);
  const warning = new RepeatedWarning(printWarning);
  const reopen = (): void => {
    const next = open();
    if (next.equals(loaded)) return;
    loaded.close();
    loaded = next;
  };

  printInfo(`Keeping the certificate in ${files.path} renewed.`);
  try {
    for (;;) {
      const { lifetimeMs, isRenewable } = parseClientTerms(loaded.certificate);
      if (!isRenewable) throw new StartError(`${files.file("cert")} is not renewable`);
      let waitMs = choosePollMs(lifetimeMs);

      // A command that is still due needs no member.
      const isReloaded = await reloader.run(loaded.certificate);
      try {
        const remainingMs = await loaded.remainingMs();
        if (remainingMs > 0) {
          waitMs = Math.min(remainingMs, isReloaded ? choosePollMs() : waitMs);
        } else {
          await loaded.renew();
          reopen();
          await reloader.run(loaded.certificate);
        }
        warning.succeeded();
      } catch (error) {
        if (finalCodes.includes(errorCode(error)) || (loaded.hasExpired && open().hasExpired)) {
          throw error;
        }
        warning.failed(`${errorReason(error)}; retrying`);
      }

      await sleep(waitMs);
      // Someone else may have replaced the files too.
      reopen();
    }
  } finally {
    loaded.close();
  }
}

/**
 * Runs the daemon's command until it has succeeded for the current certificate, from any renewal.
 */
class Reloader {
  readonly #command: string;
  readonly #files: CredentialFiles;
  readonly #warning = new RepeatedWarning(printWarning);
  #reloadedSerial: string | undefined;

  constructor(command: string, files: CredentialFiles, first: X509Certificate) {
    this.#command = command;
    this.#files = files;
    // Without a record, the application can have an older certificate only after a renewal.
    this.#reloadedSerial = files.reloaded ?? (files.wasRenewed ? undefined : serialOf(first));
  }

  /** @returns false if the command has failed and is still due. */
  async run(certificate: X509Certificate): Promise<boolean> {
    if (this.#command === "") return true;

    const serial = serialOf(certificate);
    try {
      const timeoutMs = Math.max(commandMsMin, parseClientTerms(certificate).lifetimeMs / 3);
      if (this.#reloadedSerial !== serial) await runCommand(this.#command, timeoutMs);
      this.#reloadedSerial = serial;
      if (this.#files.reloaded !== serial) await this.#files.saveReloaded(serial);
      this.#warning.succeeded();
      return true;
    } catch (error) {
      this.#warning.failed(`${errorReason(error)}; retrying`);
      return false;
    }
  }
}

async function runCommand(command: string, timeoutMs: number): Promise<void> {
  if (command === "") return;

  const child = spawn(command, {
    shell: true,
    env: { ...process.env, ...withoutHostMember },
    stdio: ["ignore", "inherit", "inherit"],
    timeout: Math.ceil(Math.min(timeoutMs, commandMsMax)),
    killSignal: "SIGKILL",
  });
  const [code, signal] = await once(child, "exit");
  if (code !== 0) throw new StartError(`the command of --exec ended with ${code ?? signal}`);
}
