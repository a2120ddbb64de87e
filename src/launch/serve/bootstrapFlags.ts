// Reads the flags that determine how a member without data begins.

import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { ConfigError } from "../../base/configError.ts";
import { type InitialMember, initialMembers } from "../../commandLine/flags/initialMembers.ts";
import type { ServerUrl } from "../../commandLine/flags/urls.ts";
import { isStaged } from "../../restore/inPlace.ts";
import { etcdDatabaseIn } from "../../storage/directory/dataDir.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { type Discovery, readDiscovery } from "./discovery.ts";
import { checkPeerRules } from "./peerTls.ts";

export interface BootstrapFlags {
  /**
   * The initial members, including this one; each name occurs once. The list may be empty for a
   * member with data, which already knows the members. Invalid flags then only cause a warning.
   */
  readonly initialCluster: readonly InitialMember[];
  /**
   * Where to find the initial members instead; `initialCluster` is empty then. Never set for a
   * member with data.
   */
  readonly discovery: Discovery;
  readonly initialState: "new" | "existing";
  /** Quorlet extension: the etcd snapshot or data directory that a new member imports. */
  readonly fromEtcd: string | undefined;
  /** Whether --from-etcd names the data directory itself, whose members then replace the flags. */
  readonly isInPlace: boolean;
  readonly token: string;
}

interface Place {
  readonly dataDir: string;
  readonly advertised: readonly ServerUrl[];
  readonly isInUse: boolean;
}

/** @throws {ConfigError} */
export function bootstrapFlags(settings: ServeSettings, place: Place): BootstrapFlags {
  const { dataDir, advertised, isInUse } = place;
  const fromEtcd = settings.optional("from-etcd");
  const isInPlace = fromEtcd !== undefined && isSameDirectory(fromEtcd, dataDir);
  const initialState = settings.choice("initial-cluster-state");
  if (fromEtcd !== undefined && !isInPlace && initialState === "existing" && !isInUse) {
    throw new ConfigError(
      "--from-etcd requires --initial-cluster-state=new, unless it names the data directory itself: a joining member receives its data from the leader",
    );
  }

  const hasData = isInUse || existsSync(etcdDatabaseIn(dataDir)) || isStaged(dataDir);
  const isJoining = !hasData && initialState === "existing";
  if (!hasData && !isJoining && fromEtcd === undefined && !settings.bool("force-new-cluster")) {
    checkPeerRules(settings, { createsCluster: true });
  }

  const start = hasData || (isInPlace && !isJoining) ? laterStart : firstStart;
  return {
    ...start(settings, { name: settings.text("name"), advertised }),
    initialState,
    fromEtcd: isJoining ? undefined : fromEtcd,
    isInPlace,
    token: settings.text("initial-cluster-token"),
  };
}

/** Also recognizes links, and one volume that is mounted twice. */
function isSameDirectory(...paths: readonly [string, string]): boolean {
  const [one, other] = paths.map((path) => {
    const stats = existsSync(path) ? statSync(path, { bigint: true }) : undefined;
    return stats ? `${stats.dev} ${stats.ino}` : resolve(path);
  });
  return one === other;
}

type Self = Parameters<typeof initialMembers>[1];
type Bootstrap = Pick<BootstrapFlags, "initialCluster" | "discovery">;

function firstStart(settings: ServeSettings, self: Self): Bootstrap {
  const discovery = readDiscovery(settings);
  if (discovery.srv || discovery.registry) return { initialCluster: [], discovery };

  const initialCluster = settings.isChanged("initial-cluster")
    ? initialMembers(settings.list("initial-cluster"), self)
    : [{ name: self.name, peerUrls: self.advertised }];
  return { initialCluster, discovery };
}

function laterStart(settings: ServeSettings, self: Self): Bootstrap {
  const nothing = { initialCluster: [], discovery: {} };
  if (!settings.isChanged("initial-cluster")) return nothing;

  try {
    const initialCluster = initialMembers(settings.list("initial-cluster"), self);
    return { ...nothing, initialCluster };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    settings.warnings.push(`${error.message}: ignored, since the member has data`);
    return nothing;
  }
}
