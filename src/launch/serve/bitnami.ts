// Warns a container that was configured for Bitnami's etcd image about what that image's scripts
// did and this server does not, and rejects a start whose data would be lost with the container.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { ConfigError } from "../../base/configError.ts";
import { type Container, findMount, isImage } from "../../cluster/container.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import type { ServeSettings } from "../settings/settings.ts";
import { resolveDataDir, type ServeConfig } from "./serve.ts";

const volume = "/bitnami/etcd";
const configFile = "/opt/bitnami/etcd/conf/etcd.yaml";

const missesVolume = (dataDir: string, exists: (path: string) => boolean): boolean =>
  exists("/bitnami") && !dataDir.startsWith("/bitnami/");

interface Place {
  /** Whether the user has chosen the data directory. */
  readonly isNamed: boolean;
  /** The container, or undefined outside the image. */
  readonly container: Container | undefined;
  readonly exists?: (path: string) => boolean;
}

/**
 * The next container would start empty, or import etcd's old data again, which hides the loss.
 * @throws {ConfigError} for a new member outside Bitnami's volume and other persistent places.
 */
export function checkBitnamiVolume(
  config: Pick<ServeConfig, "dataDir" | "fromEtcd" | "isInPlace">,
  { isNamed, container, exists = existsSync }: Place,
): void {
  const imports = config.fromEtcd !== undefined;
  // A member that starts empty in a directory of the user's choice may be meant to lose its data.
  const isInImageDefault = container !== undefined && !isNamed;
  if (config.isInPlace || !(imports || isInImageDefault)) return;

  const dataDir = resolve(config.dataDir);
  if (!missesVolume(dataDir, exists) || isInUse(dataDir)) return;

  const isPersistent = container ? findMount(container, dataDir)?.isAnonymous === false : isNamed;
  if (isPersistent) return;

  const action = imports ? "--from-etcd would import into" : "the member would start in";
  throw new ConfigError(
    `${action} ${dataDir}, which is not in the volume ${volume}, so later writes would be lost with the container: set ETCD_DATA_DIR=${volume}/data, or name a directory on another volume`,
  );
}

export function* bitnamiWarnings(
  settings: ServeSettings,
  environment: NodeJS.ProcessEnv,
  exists: (path: string) => boolean = existsSync,
): Generator<string> {
  const hasVolume = exists("/bitnami");
  if (!environment.ALLOW_NONE_AUTHENTICATION && !hasVolume) return;

  const unlike = "unlike in Bitnami's image";
  // In Quorlet's image, every member gets such a warning.
  if (!settings.isSet("listen-client-urls") && !isImage(environment)) {
    yield `the member listens only on localhost, ${unlike}: for other containers, set ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 and ETCD_ADVERTISE_CLIENT_URLS`;
  }

  const dataDir = resolve(resolveDataDir(settings));
  if (missesVolume(dataDir, exists)) {
    yield `the data is in ${dataDir} and not in the volume ${volume}, ${unlike}, and may be lost with the container: set ETCD_DATA_DIR=${volume}/data, and convert existing data with ETCD_FROM_ETCD=${volume}/data`;
  }

  if (exists(configFile) && !settings.isSet("config-file")) {
    yield `${configFile} is not read, ${unlike}: name it in ETCD_CONFIG_FILE`;
  }
  for (const name of ["ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY"]) {
    if (/^(yes|true|1)$/i.test(environment[name] ?? "")) {
      yield `${name} restores no snapshot, ${unlike}: name the file in ETCD_FROM_ETCD`;
    }
  }
}
