// `quorlet init` and `quorlet join`: prepare the data directory, then run the member.
import { readFileSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../../base/startError.ts";
import type { PlannedMember } from "../../cluster/joining.ts";
import { reasonOf } from "../../server/enrollment/protocol.ts";
import { addressText, parseAddress } from "../../server/host/address.ts";
import { inspectDataDir, isInUse } from "../../storage/directory/dataDir.ts";
import { lockDirectory } from "../../storage/directory/dataDirLock.ts";
import { usageError } from "../flags/serverSyntax.ts";
import type { ServerCommand, ServerSetup } from "../serve/command.ts";
import { ownName } from "../serve/help.ts";
import { printError, say } from "../serve/print.ts";
import { type ServeConfig, serveConfig } from "../serve/serve.ts";
import { parseServerUrl } from "../serve/urls.ts";
import { enroll } from "./enroll.ts";
import { fingerprintOf, isHttpsUrl, type JoinToken, parseToken } from "./joinToken.ts";
import type { LocalMember } from "./localMember.ts";
import { checkHost, memberFlags } from "./memberFlags.ts";
import { lifetimeMs, type SetupLine, shellWord } from "./setupLine.ts";

/** Timers do not follow the wall clock across a suspend or a correction, so renewal polls it. */
const renewalCheckMsMax = 10_000;
const promotionPollMs = 250;

export async function initMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const tokenMs = lifetimeMs(line.settings, "token-ttl", 0);
  const launch = await Launch.open(local, line);
  const { joinId, localUrl, hasServed } = await local.record();
  const found = await inspectDataDir(local.dataDir);
  const isNew = found.kind === "empty" || localUrl === undefined;
  if (isNew) {
    if (hasServed === true) {
      throw new StartError(
        `${local.dataDir} has the keys of a cluster but not its data: restore the data, use join --replace, or remove ${local.pki.path} to create a new cluster`,
      );
    }
    if (joinId !== undefined && local.pki.hasAuthorities) {
      throw new StartError(`${local.dataDir} holds an unfinished join: repeat the join command`);
    }
    // A restored snapshot can be adopted.
    const urls = found.kind === "ours" && found.marker.peers?.flatMap((peer) => peer.peerUrls);
    if (urls !== false && urls?.join() !== launch.peerUrls.join()) {
      throw new StartError(
        `${local.dataDir} holds data that init did not create: it must be empty, or restored for one member with the peer URL ${launch.peerUrls.join()}`,
      );
    }
    // CAs that have served existing data are never overwritten.
    if (found.kind === "empty") await local.pki.deleteSecrets();
    if (!local.pki.hasAuthorities) await local.pki.createAuthorities();
    await local.update({ joinId: undefined });
  }
  // Under systemd, standard output is a log.
  const isLogged = process.env.JOURNAL_STREAM !== undefined && !process.stdout.isTTY;
  return launch.command(undefined, isNew && !isLogged ? tokenMs : 0);
}

export async function joinMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const { settings } = line;
  const timeoutMs = lifetimeMs(settings, "join-timeout");
  const isRestart = isInUse(local.dataDir);
  // A restart needs no token, and the token's file may have been deleted.
  const token = isRestart && line.operands.length === 0 ? undefined : tokenOf(line);
  if (isRestart) await local.localUrl();
  else if (settings.bool("force-new-cluster")) {
    throw usageError("--force-new-cluster requires a member that has already joined");
  }
  const launch = await Launch.open(local, line);
  if (isRestart || token === undefined) {
    if (token && token.fingerprint !== fingerprintOf(local.pki.read("peer-ca").cert)) {
      throw new StartError(`${local.dataDir} belongs to a different cluster than the token`);
    }
    return launch.command(undefined, 0);
  }
  const planned = await enroll(local, {
    token,
    name: launch.config.name,
    peerUrls: launch.peerUrls,
    replace: settings.text("replace"),
    timeoutMs,
    onRetry: (reason) => printError(`cannot join yet, retrying: ${reason}`),
  });
  return launch.command(planned, 0);
}

function tokenOf({ operands: [operand], settings }: SetupLine): JoinToken {
  const file = settings.text("token-file");
  if (file !== "" && operand !== undefined)
    throw usageError("pass TOKEN or --token-file, not both");
  const text = file === "" ? (operand ?? process.env.QUORLET_JOIN_TOKEN) : readText(file);
  if (!text)
    throw usageError("a token is required: pass TOKEN, --token-file or QUORLET_JOIN_TOKEN");
  const token = parseToken(text);
  const urls = settings.list("server").map((one) => (parseAddress(one) ? `https://${one}` : one));
  if (!urls.every(isHttpsUrl)) throw settings.invalid("server", "a list of HOST:PORT");
  return urls.length > 0 ? { ...token, urls } : token;
}

/** Windows PowerShell redirects output as UTF-16. */
function readText(file: string): string {
  const bytes = readFileSync(file);
  return bytes.toString(bytes[0] === 0xff ? "utf16le" : "utf8");
}

/** The steps that both commands share. */
class Launch {
  readonly config: ServeConfig;
  readonly peerUrls: readonly string[];
  readonly #local: LocalMember;
  readonly #command: ServerCommand;
  readonly #hosts: readonly string[];
  readonly #validMs: number;
  readonly #becomesVoter: boolean;
  #renewals: NodeJS.Timeout | undefined;

  private constructor(local: LocalMember, line: SetupLine) {
    const { settings } = line;
    this.#local = local;
    this.#command = { args: memberFlags(line, local.pki), environment: process.env };
    this.config = serveConfig({ ...this.#command, readFile: readFileSync, isInUse });
    const { listenPeers, advertisePeerUrls, advertiseClientUrls } = this.config;
    const plain = [...listenPeers, ...advertisePeerUrls].find(({ text }) => !isHttpsUrl(text));
    if (plain) throw usageError(`peer URLs must start with https://; received ${plain.text}`);
    this.peerUrls = advertisePeerUrls.map(({ text }) => text);
    const clients = advertiseClientUrls.map((url) => parseServerUrl("advertise-client-urls", url));
    const advertised = [...advertisePeerUrls, ...clients].map(({ address }) => address.host);
    const more = settings.list("tls-san").map((host) => checkHost(settings, "tls-san", host));
    this.#hosts = [...new Set([...advertised, ...more, "localhost", "127.0.0.1", "::1"])];
    this.#validMs = lifetimeMs(settings, "cert-ttl", 5);
    this.#becomesVoter = !(settings.isSet("read-replica") && settings.bool("read-replica"));
  }

  /** Validates all flags before anything is written, and locks the keys until the process exits. */
  static async open(local: LocalMember, line: SetupLine): Promise<Launch> {
    const launch = new Launch(local, line);
    const { kind } = await inspectDataDir(local.dataDir);
    await mkdir(local.pki.path, { recursive: true, mode: 0o700 });
    await lockDirectory(local.pki.path);
    await local.checkNotRemoved();
    const { peerUrls = launch.peerUrls } = await local.record();
    if (kind === "empty" || peerUrls.join() === launch.peerUrls.join()) return launch;
    throw new StartError(
      `the member in ${local.dataDir} has the peer URL ${peerUrls.join()}, not ${launch.peerUrls.join()}: to move it, run join --replace with an empty data directory`,
    );
  }

  /** @param tokenMs lifetime of the join token to print; 0 for none. */
  async command(planned: PlannedMember | undefined, tokenMs: number): Promise<ServerCommand> {
    const local = this.#local;
    const { listenPeers, advertiseClientUrls: clientUrls, changePolicy } = this.config;
    await this.#keepCertificatesValid();
    const [listen = ""] = listenPeers.map(({ address }) => addressText(address));
    const localUrl = `https://${listen.replace(/^(0\.0\.0\.0|\[::\]):/, "127.0.0.1:")}`;
    await local.update({ peerUrls: this.peerUrls, clientUrls, localUrl });
    const setup: ServerSetup = {
      options: {
        ...planned,
        enrollment: { directory: local.pki.path, becomesVoter: this.#becomesVoter },
        changePolicy: { ...changePolicy, addsLearnersWhileDegraded: true, requiresTls: true },
      },
      beforeReady: async () => {
        if ((await local.record()).hasServed !== true) await local.update({ hasServed: true });
        while (this.#becomesVoter && !(await this.#isVoter())) await sleep(promotionPollMs);
        await this.#printNextSteps(tokenMs).catch((error) => {
          printError(`cannot create a join token: ${reasonOf(error)}`);
        });
      },
      onRemoved: async () => {
        clearInterval(this.#renewals);
        await local.update({ removed: true });
        await local.pki.deleteSecrets();
      },
    };
    return { ...this.#command, setup };
  }

  async #isVoter(): Promise<boolean> {
    const response = await this.#local.request("members").catch(() => undefined);
    return response?.isVoter === true;
  }

  async #keepCertificatesValid(): Promise<void> {
    const validMs = this.#validMs;
    const subject = { commonName: this.config.name.slice(0, 64), hosts: this.#hosts, validMs };
    let issuedMs = Date.now();
    let isRenewing = false;
    await this.#local.pki.renew(subject);
    const check = async (): Promise<void> => {
      const nowMs = Date.now();
      if (isRenewing || (nowMs >= issuedMs && nowMs < issuedMs + validMs / 2)) return;
      isRenewing = true;
      try {
        await this.#local.pki.renew(subject);
        issuedMs = nowMs;
      } catch (error) {
        printError(`failed to renew the member's certificates, retrying: ${reasonOf(error)}`);
      }
      isRenewing = false;
    };
    this.#renewals = setInterval(check, Math.min(validMs / 20, renewalCheckMsMax)).unref();
  }

  async #printNextSteps(tokenMs: number): Promise<void> {
    const quorlet = ownName(process.env);
    const directory = `--data-dir ${shellWord(this.#local.dataDir)}`;
    if (tokenMs > 0) {
      const token = await this.#local.createToken(tokenMs);
      say("To add a member, run this on another host. Keep the token secret.");
      say(`  ${quorlet} join ${token} ${directory} --advertise HOST`);
    } else say(`To add a member, create a token:\n  ${quorlet} token create ${directory}`);
    say(`To connect a client:\n  ${quorlet} credentials NAME ${directory} --out DIR\n`);
  }
}
