// Reads the flags that determine how a member without data begins.

import { ConfigError } from "./configError.ts";
import { type Discovery, discoveryOf } from "./discovery.ts";
import { type InitialMember, initialMembers } from "./initialMembers.ts";
import type { SettingSources, Settings } from "./settings.ts";
import type { ServerUrl } from "./urls.ts";

export interface BootstrapFlags {
  /**
   * Includes this member; each name occurs once. It may be empty for a member with data, which
   * already knows the members. Invalid flags then only cause a warning.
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
  readonly token: string;
}

interface Place {
  readonly dataDir: string;
  readonly advertised: readonly ServerUrl[];
  readonly isInUse: SettingSources["isInUse"];
}

/** @throws {ConfigError} */
export function bootstrapFlags(settings: Settings, place: Place): BootstrapFlags {
  const start = place.isInUse?.(place.dataDir) === true ? laterStart : firstStart;
  return {
    ...start(settings, settings.text("name"), place.advertised),
    initialState: settings.choice("initial-cluster-state"),
    fromEtcd: fromEtcd(settings),
    token: settings.text("initial-cluster-token"),
  };
}

type Bootstrap = Pick<BootstrapFlags, "initialCluster" | "discovery">;

function firstStart(settings: Settings, name: string, advertised: readonly ServerUrl[]): Bootstrap {
  const discovery = discoveryOf(settings);
  const isNamed = discovery.srv === undefined && discovery.registry === undefined;
  return {
    initialCluster: isNamed ? initialCluster(settings, name, advertised) : [],
    discovery,
  };
}

function laterStart(settings: Settings, name: string, advertised: readonly ServerUrl[]): Bootstrap {
  const nothing = { initialCluster: [], discovery: {} };
  if (!settings.isChanged("initial-cluster")) return nothing;
  try {
    return { ...nothing, initialCluster: initialCluster(settings, name, advertised) };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    settings.warnings.push(`${error.message}: ignored, since the member has data`);
    return nothing;
  }
}

function initialCluster(
  settings: Settings,
  name: string,
  advertised: readonly ServerUrl[],
): readonly InitialMember[] {
  if (!settings.isChanged("initial-cluster")) return [{ name, peerUrls: advertised }];
  return initialMembers(settings.list("initial-cluster"), { name, advertised });
}

function fromEtcd(settings: Settings): string | undefined {
  const source = settings.text("from-etcd");
  if (source === "") return undefined;
  if (settings.choice("initial-cluster-state") === "new") return source;
  throw new ConfigError(
    "--from-etcd requires --initial-cluster-state=new: a joining member receives its data from the leader",
  );
}
