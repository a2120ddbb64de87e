// Determines the identity of a member before it starts, and imports etcd's data on request.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { EtcdError } from "../../base/errors.ts";
import { silentLog } from "../../base/ports.ts";
import { orStartError, StartError } from "../../base/startError.ts";
import { systemClock } from "../../base/system.ts";
import { type PlannedMember, planMember, type WantedMember } from "../../cluster/joining.ts";
import type { ServiceManager } from "../../cluster/serviceManager.ts";
import type { GracefulShutdown } from "../../cluster/shutdownSignals.ts";
import { discoverMembers } from "../../cluster/srvDiscovery.ts";
import { urlTexts } from "../../commandLine/flags/urls.ts";
import { computeLeaseTtlSecMin } from "../../member/leases/leaseProposals.ts";
import { resolveAllAddresses } from "../../net/nameResolver.ts";
import { resolveSrv } from "../../net/srvLookup.ts";
import { importEtcdutlOutput } from "../../restore/etcdutlOutput.ts";
import type { PeerUrls } from "../../server/tls/ownPeerCertificate.ts";
import { PeerTls } from "../../server/tls/peerTls.ts";
import { etcdDatabaseIn, isInUse, nestedName } from "../../storage/directory/dataDir.ts";
import { printInfo, printWarning } from "../output/print.ts";
import type { ServeConfig } from "./serve.ts";

/** Interval between progress reports during an import. */
const progressMs = 5_000;

/** The connection of a server process to its service manager and to the signals that stop it. */
export interface Server {
  readonly manager: ServiceManager | undefined;
  readonly shutdown: GracefulShutdown;
}

/** @returns the member's identity; undefined if the process is stopped meanwhile. */
export async function bootstrap(
  config: ServeConfig,
  server: Server,
): Promise<PlannedMember | undefined> {
  const token = config.discovery.registry?.token ?? config.token;
  const peerUrls = urlTexts(config.advertisePeerUrls);
  const members = await findInitialMembers(config, server);
  if (members === undefined) return undefined;

  // Unusable certificates must be found before the data of etcd are converted.
  const { peerTls } = config;
  const tls =
    peerTls &&
    orStartError("cannot load the peer certificates", () => new PeerTls(peerTls, silentLog));
  await importEtcdData(config, { members, token, manager: server.manager });

  const planned = await planMember({ ...config, peerUrls, members, token, ...(tls && { tls }) });
  if (planned.warning !== undefined) printWarning(planned.warning);
  return planned;
}

/**
 * Imports etcd data into an unused data directory, from --from-etcd or from a restore by etcdutl.
 */
async function importEtcdData(
  config: ServeConfig,
  { members, token, manager }: Pick<WantedMember, "members" | "token"> & Pick<Server, "manager">,
): Promise<void> {
  const { name, dataDir, walDir, storeEngine, fromEtcd: source, isInPlace, settings } = config;
  if (isInUse(dataDir)) {
    warnOfIgnoredEtcdData(dataDir);
    return;
  }

  let reportedMs = systemClock.nowMs();
  const onProgress = (done: number, total: number): void => {
    if (systemClock.nowMs() - reportedMs < progressMs) return;
    reportedMs = systemClock.nowMs();
    const awaited = `importing ${source ?? dataDir}: ${Math.floor((100 * done) / total)} %`;
    printInfo(awaited);
    manager?.starting(awaited);
  };

  const { quota, turnedOff } = settings;
  const place = {
    name,
    dataDir,
    walDir,
    storeEngine,
    quotaBytes: Number.isFinite(quota.bytes) || turnedOff.quota ? quota.bytes : undefined,
    onProgress,
    onStatus: printInfo,
    onWarning: printWarning,
  };

  if (source === undefined || isInPlace) {
    const kept = "the original is kept in member.etcd";
    if (await importEtcdutlOutput(place)) {
      printInfo(`imported the restored etcd data in ${dataDir}; ${kept}`);
    } else if (source !== undefined) {
      if (!existsSync(etcdDatabaseIn(dataDir))) throw nothingToConvert(dataDir);
      const { convertEtcd } = await import("../../restore/convertEtcd.ts");
      await convertEtcd({
        ...place,
        leaseTtlSecMin: computeLeaseTtlSecMin(settings.timing),
        checkPeers: (urls) => checkPeerCertificate(config, urls),
      });
      printInfo(`converted the etcd data in ${dataDir}; ${kept}`);
    }
    return;
  }

  const { importEtcd } = await import("../../restore/fromEtcd.ts");
  const revision = await importEtcd({ ...place, source, members, token });
  printInfo(`imported ${source} at revision ${revision}`);
}

/** @throws if the converted members could not form a cluster. */
async function checkPeerCertificate(
  { peerTls, listenPeers }: ServeConfig,
  urls: PeerUrls,
): Promise<void> {
  // Without a TLS listener, peers see the certificate of a proxy.
  if (peerTls === undefined || "auto" in peerTls || !listenPeers.some(({ isTls }) => isTls)) return;

  const { checkOwnPeerCertificate } = await import("../../server/tls/ownPeerCertificate.ts");
  const fault = await checkOwnPeerCertificate(peerTls, urls);
  if (fault === undefined) return;
  if (fault.preventsQuorum) {
    throw new Error(`no cluster could form, so etcd's data are unchanged: ${fault.message}`);
  }
  printWarning(fault.message);
}

const nothingToConvert = (dataDir: string): StartError =>
  new StartError(
    `--from-etcd: ${dataDir} contains no data of etcd or Quorlet: mount the member's volume there. If its data is lost, convert the other members, and then remove this one and add it again. Remove the flag only to create a new, empty cluster`,
  );

/** A restore that replaces DATA/member has no effect on a directory in the flat layout. */
function warnOfIgnoredEtcdData(dataDir: string): void {
  const member = join(dataDir, nestedName);
  if (isInUse(member) || !existsSync(etcdDatabaseIn(dataDir))) return;
  printWarning(
    `the etcd data in ${member} is ignored because ${dataDir} already contains a Quorlet member; to restore it, move ${member} into an empty data directory`,
  );
}

/** @returns undefined if the process is stopped while it waits for the other members. */
async function findInitialMembers(
  { name, initialCluster, discovery, advertisePeerUrls }: ServeConfig,
  { manager, shutdown: { signal } }: Server,
): Promise<WantedMember["members"] | undefined> {
  const self = { name, peerUrls: urlTexts(advertisePeerUrls) };
  if (discovery.srv !== undefined) {
    return discoverMembers(
      { ...discovery.srv, self },
      { resolveSrv, addresses: resolveAllAddresses },
    );
  }
  if (discovery.registry === undefined) {
    return initialCluster.map((member) => ({
      name: member.name,
      peerUrls: urlTexts(member.peerUrls),
    }));
  }

  const onWaiting = (awaited: string): void => {
    printInfo(awaited);
    manager?.starting(awaited);
  };
  const { membersByRegistry } = await import("../../cluster/registry.ts");
  try {
    return await membersByRegistry(discovery.registry, { self, signal, onWaiting });
  } catch (error) {
    if (signal.aborted) return undefined;
    if (!(error instanceof EtcdError)) throw error;
    throw new StartError(`failed to join discovery cluster (${error.message})`, { cause: error });
  }
}
