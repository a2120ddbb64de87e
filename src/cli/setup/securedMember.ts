// What the server does for a directory of `init` or `join`: it reads the stored configuration,
// issues the certificates, and records the member's first start and its removal.

import { setTimeout as sleep } from "node:timers/promises";
import { MemberId } from "../../base/brand.ts";
import { StartError } from "../../base/startError.ts";
import { type PlannedMember, parseMembers } from "../../cluster/joining.ts";
import { markSecured } from "../../cluster/securedDirectory.ts";
import type { SoloOptions } from "../../cluster/solo.ts";
import type { MemberSubject } from "../../server/enrollment/pkiDirectory.ts";
import { addressText } from "../../server/host/address.ts";
import { serverSettings } from "../../server/host/settings.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { printError, printWarning } from "../serve/print.ts";
import type { ServeConfig } from "../serve/serve.ts";
import type { Settings } from "../serve/settings.ts";
import { parseServerUrl } from "../serve/urls.ts";
import { derivedConfig, derivedConfigWarning } from "./derivedConfig.ts";
import { localNames } from "./hostName.ts";
import { LocalMember, type MemberConfig, type SetupRecord } from "./localMember.ts";
import { hasDuplicateName, publishPeerUrls } from "./ownEntry.ts";
import { applyStoredSettings } from "./storedSettings.ts";

const promotionPollMs = 250;

export class SecuredMember {
  /** Set until the member's first start has created its data. */
  readonly planned: PlannedMember | undefined;
  readonly #local: LocalMember;
  readonly #config: MemberConfig;
  #becomesVoter = false;

  private constructor(local: LocalMember, config: MemberConfig, planned?: PlannedMember) {
    this.#local = local;
    this.#config = config;
    this.planned = planned;
  }

  /** Adds the stored settings to `settings`. Never creates a cluster in place of a lost one. */
  static async open(dataDir: string, settings: Settings): Promise<SecuredMember> {
    const local = new LocalMember(dataDir);
    await local.checkNotRemoved();
    const record = await local.record();
    if (record.isRecovering) throw local.unfinishedRecovery();
    const found = await local.inspect();
    const planned = found.kind === "empty" ? plannedIn(record) : undefined;
    if (found.kind === "empty" && planned === undefined) {
      throw record.hasServed === true ? local.lostData() : unfinished(local);
    }
    if (!local.pki.hasAuthorities) {
      throw new StartError(
        `the data in ${dataDir} requires mutual TLS, but its keys are missing: restore ${local.pki.path}, or run join --replace with an empty data directory`,
      );
    }
    let { config } = record;
    if (config === undefined) {
      if (found.kind === "empty") throw unfinished(local);
      config = await derivedConfig(local, found.marker);
      settings.warnings.push(derivedConfigWarning(dataDir, config, found.marker));
    }
    applyStoredSettings(settings, config.flags, local);
    if (planned !== undefined && settings.isSet("from-etcd")) throw unfinished(local);
    return new SecuredMember(local, config, planned);
  }

  /** Locks the keys and issues the member's certificates. */
  async prepare(
    config: ServeConfig,
    signal: AbortSignal,
  ): Promise<Pick<SoloOptions, "enrollment" | "settings">> {
    const local = this.#local;
    const subject = this.#subjectOf(config);
    await local.lock({ signal, onWaiting: printWarning });
    try {
      // The process that held the lock may have left the cluster.
      await local.checkNotRemoved();
      await local.pki.renew(subject);
      await local.update(urlsOf(config));
    } catch (error) {
      throw error instanceof StartError ? error : DataDirError.from(local.pki.path, error);
    }
    this.#becomesVoter = !config.settings.placement.readReplica;
    return {
      enrollment: { directory: local.pki.path, subject, becomesVoter: this.#becomesVoter },
      settings: serverSettings(config.settings, {
        changePolicy: { addsLearnersWhileDegraded: true, requiresTls: true },
      }),
    };
  }

  /** The member has opened its data, so from now on an empty directory means that it was lost. */
  async onStarted(): Promise<void> {
    await markSecured(this.#local.dataDir);
    const { firstStart } = await this.#local.record();
    if (firstStart !== undefined) await this.#local.update({ firstStart: undefined });
  }

  /** Called when a leader is known. Resolves when the member has its final role. */
  async untilReady(): Promise<void> {
    const local = this.#local;
    if ((await local.record()).hasServed !== true) await local.update({ hasServed: true });
    if (this.planned?.self.joined && (await hasDuplicateName(local))) await this.#withdraw();
    await publishPeerUrls(local);
    while (this.#becomesVoter) {
      const response = await local.request("members").catch(() => undefined);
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
      await this.#local.request("leave").catch(() => undefined);
      await sleep(promotionPollMs);
    }
  }

  /** Called when the member has stopped because it was removed from the cluster. */
  async onRemoved(): Promise<void> {
    await this.#local.update({ removed: true });
    await this.#local.pki.deleteSecrets();
  }

  #subjectOf(config: ServeConfig): MemberSubject {
    const { tlsSans, certTtlMs: validMs } = this.#config;
    const clients = config.advertiseClientUrls.map((url) =>
      parseServerUrl("advertise-client-urls", url),
    );
    const advertised = [...config.advertisePeerUrls, ...clients].map(({ address }) => address.host);
    const hosts = [...new Set([...advertised, ...tlsSans, ...localNames])];
    return { commonName: config.name.slice(0, 64), hosts, validMs };
  }
}

/** The URLs that other commands on this host use. */
export function urlsOf(config: ServeConfig): SetupRecord {
  const [listen = ""] = config.listenPeers.map(({ address }) => addressText(address));
  return {
    peerUrls: config.advertisePeerUrls.map(({ text }) => text),
    clientUrls: config.advertiseClientUrls,
    localUrl: `https://${listen.replace(/^(0\.0\.0\.0|\[::\]):/, "127.0.0.1:")}`,
  };
}

function plannedIn({ firstStart, joinId, config }: SetupRecord): PlannedMember | undefined {
  const [seed, name] = [parseMembers(firstStart), config?.flags.name];
  const id = joinId === undefined ? seed?.members[0]?.id : MemberId(BigInt(`0x${joinId}`));
  const self = seed?.members.find((member) => member.id === id);
  if (seed === undefined || self === undefined || name === undefined) return undefined;
  return { seed, self: { ...self, name, ...(joinId !== undefined && { joined: true }) } };
}

const unfinished = ({ dataDir, pki }: LocalMember): StartError =>
  new StartError(
    `${dataDir} holds an unfinished init or join: repeat that command, or remove ${pki.path} to discard it`,
  );
