// What the server does for a directory of `init` or `join`: it reads the stored configuration,
// issues the certificates, and records the member's first start and its removal.

import { setTimeout as sleep } from "node:timers/promises";
import { isDiskFullError } from "../../base/fileError.ts";
import { StartError } from "../../base/startError.ts";
import type { PlannedMember } from "../../cluster/joining.ts";
import { markSecured } from "../../cluster/securedDirectory.ts";
import type { SoloOptions } from "../../cluster/solo.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { isWildcardUrl, parseServerUrl } from "../../commandLine/flags/urls.ts";
import { addressText } from "../../net/address.ts";
import type { MemberSubject } from "../../pki/pkiDirectory.ts";
import { errorReason } from "../../pki/protocol.ts";
import { testSystemText } from "../../protocol/agreementText.ts";
import { serverSettings } from "../../server/settings.ts";
import { keysLost, unfinished } from "../../setup/actions.ts";
import { localNames } from "../../setup/hostName.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { hasDuplicateName, publishPeerUrls } from "../../setup/ownEntry.ts";
import { type MemberConfig, type MemberUrls, plannedIn } from "../../setup/setupRecord.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { RepeatedWarning } from "../../telemetry/repeatedWarning.ts";
import { printError, printWarning } from "../output/print.ts";
import { reporter } from "../output/reporter.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { derivedConfig, derivedConfigWarning } from "./derivedConfig.ts";
import type { ServeConfig } from "./serve.ts";
import { withStoredSettings } from "./storedSettings.ts";

const promotionPollMs = 250;
/** Requests to a member that is starting or stopping may fail for this long without a warning. */
const quietMs = 10_000;

export class SecuredMember {
  /** The member to create, if its first start has not created its data yet. */
  readonly planned: PlannedMember | undefined;

  readonly #local: LocalMember;
  readonly #config: MemberConfig;
  readonly #warning = new RepeatedWarning(printWarning, quietMs);
  readonly #onPollError = (error: unknown): undefined => {
    this.#warning.failed(`a request to this member failed, retrying: ${errorReason(error)}`);
  };
  #becomesVoter = false;

  private constructor(local: LocalMember, config: MemberConfig, planned?: PlannedMember) {
    this.#local = local;
    this.#config = config;
    this.planned = planned;
  }

  /** Also returns the settings with the stored ones. Never creates a cluster in place of a lost one. */
  static async open(
    dataDir: string,
    current: ServeSettings,
  ): Promise<{ readonly secured: SecuredMember; readonly settings: ServeSettings }> {
    const local = new LocalMember(dataDir);
    const action = await local.actionFor("serve");
    const record = await local.record();
    const contents = await local.inspect();

    const planned = action === "firstStart" ? plannedIn(record) : undefined;
    const incomplete = new StartError(unfinished(dataDir));
    if (action === "firstStart" && planned === undefined) throw incomplete;
    if (!local.pki.hasAuthorities) throw new StartError(keysLost(dataDir));

    let { config } = record;
    if (config === undefined) {
      if (contents.kind === "empty") throw incomplete;
      config = await derivedConfig(local, contents.marker);
      current.warnings.push(derivedConfigWarning(dataDir, config, contents.marker));
    }

    const settings = withStoredSettings(current, config.flags, local);
    if (settings.bool("force-new-cluster")) checkOwnAddress(settings, config);
    if (planned !== undefined && settings.isSet("from-etcd")) throw incomplete;
    return { secured: new SecuredMember(local, config, planned), settings };
  }

  /** Locks the keys and issues the member's certificates. */
  async prepare(
    config: ServeConfig,
    signal: AbortSignal,
  ): Promise<Pick<SoloOptions, "enrollment" | "settings">> {
    const local = this.#local;
    const subject = this.#buildSubject(config);

    await local.lock({ signal, onWaiting: printWarning });
    try {
      // The process that held the lock may have left the cluster.
      await local.actionFor("serve");
      await this.#renewCertificates(subject);
      await local.update(deriveMemberUrls(config));
    } catch (error) {
      throw error instanceof StartError ? error : DataDirError.from(local.pki.path, error);
    }

    this.#becomesVoter = !config.settings.placement.readReplica;
    const drillClusterId = await local.drillClusterId();
    return {
      enrollment: {
        directory: local.pki.path,
        subject,
        becomesVoter: this.#becomesVoter,
        drillClusterId,
      },
      settings: serverSettings(config.settings, {
        changePolicy: { addsLearnersWhileDegraded: true, requiresTls: true },
      }),
    };
  }

  /** A member must start on a full disk, so that the disk can be freed. */
  async #renewCertificates(subject: MemberSubject): Promise<void> {
    const { pki } = this.#local;
    try {
      await pki.renew(subject);
    } catch (error) {
      if (!isDiskFullError(error) || !pki.hasValidCertificates) throw error;
      printWarning(`using the member's previous certificates: ${errorReason(error)}`);
    }
  }

  /** The member has opened its data, so from now on an empty directory means that it was lost. */
  async onStarted(): Promise<void> {
    if ((await this.#local.phase()) === "restored") await this.#local.update({ historyIds: [] });
    await markSecured(this.#local.dataDir);
    const { firstStart } = await this.#local.record();
    if (firstStart !== undefined) await this.#local.update({ firstStart: undefined });
  }

  /** Called when a leader is known. Resolves when the member has its final role. */
  async untilReady(): Promise<void> {
    const local = this.#local;
    if ((await local.record()).hasServed !== true) await local.update({ hasServed: true });
    if (this.planned?.self.joined && (await hasDuplicateName(local, this.#onPollError))) {
      await this.#withdraw();
    }

    await publishPeerUrls(local, reporter);
    // After a failure, the next start records it.
    await local.recordHistory().catch(() => {});

    while (this.#becomesVoter) {
      const response = await local.request("members").catch(this.#onPollError);
      if (response?.isVoter === true) return;
      await sleep(promotionPollMs);
    }
  }

  /** Never resolves: the process exits when the member has been removed. */
  async #withdraw(): Promise<never> {
    printError(
      `cannot join: another member has joined with the name ${this.#config.flags.name}: empty ${this.#local.dataDir}, and join with another --name`,
    );
    process.exitCode = 1;

    for (;;) {
      await this.#local.request("leave").catch(this.#onPollError);
      await sleep(promotionPollMs);
    }
  }

  /** Called when the member has stopped because it was removed from the cluster. */
  async onRemoved(): Promise<void> {
    await this.#local.update({ removed: true });
    await this.#local.pki.deleteSecrets();
  }

  #buildSubject(config: ServeConfig): MemberSubject {
    const { tlsSans, certTtlMs: validMs } = this.#config;
    const clients = config.advertiseClientUrls.map((url) =>
      parseServerUrl("advertise-client-urls", url),
    );
    const advertised = [...config.advertisePeerUrls, ...clients].map(({ address }) => address.host);
    const hosts = [...new Set([...advertised, ...tlsSans, ...localNames])];
    return { commonName: config.name.slice(0, 64), hosts, validMs };
  }
}

/**
 * A copy that only listens elsewhere would still send its clients and new members to the original.
 */
function checkOwnAddress(settings: ServeSettings, { flags }: MemberConfig): void {
  const flag = "listen-peer-urls";
  const stored = splitCommaList(flags[flag] ?? "");
  const current = settings.list(flag);
  const overlaps = (a: string, b: string): boolean => {
    const one = parseServerUrl(flag, a).address;
    const other = parseServerUrl(flag, b).address;
    return one.port === other.port && (one.host === other.host || [a, b].some(isWildcardUrl));
  };

  if (stored.length === 0 || stored.some((a) => current.some((b) => overlaps(a, b)))) return;
  throw new StartError(
    `--force-new-cluster requires the stored peer address ${stored.join()}, but ${settings.sourceOf(flag)} is ${current.join()}. The member would still advertise ${settings.text("initial-advertise-peer-urls")}. If this is the member itself, remove that setting for this start. ${testSystemText}`,
  );
}

/** The URLs that other commands on this host use. */
export function deriveMemberUrls(config: ServeConfig): MemberUrls {
  const [listen = ""] = config.listenPeers.map(({ address }) => addressText(address));
  return {
    peerUrls: config.advertisePeerUrls.map(({ text }) => text),
    clientUrls: config.advertiseClientUrls,
    localUrl: `https://${listen.replace(/^(0\.0\.0\.0|\[::\]):/, "127.0.0.1:")}`,
  };
}
