// Warns a container that was configured for Bitnami's etcd image about what that image's scripts
// did and this server does not.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { isImage } from "../image/container.ts";
import { dataDirOf } from "./serve.ts";
import type { Settings } from "./settings.ts";

const volume = "/bitnami/etcd";
const configFile = "/opt/bitnami/etcd/conf/etcd.yaml";

export function* bitnamiWarnings(
  settings: Settings,
  environment: NodeJS.ProcessEnv,
  exists: (path: string) => boolean = existsSync,
): Generator<string> {
  const password = ["ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"].find(
    (name) => environment[name],
  );
  const hasVolume = exists("/bitnami");
  if (!password && !environment.ALLOW_NONE_AUTHENTICATION && !hasVolume) return;
  const unlike = "unlike in Bitnami's image";
  if (password)
    yield `${password} does not enable authentication, ${unlike}: anyone who can connect can read and write all keys, unless you have run "etcdctl user add root" and "etcdctl auth enable"`;
  // In Quorlet's image, every member gets such a warning.
  if (!settings.isSet("listen-client-urls") && !isImage(environment))
    yield `the member listens only on localhost, ${unlike}: for other containers, set ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 and ETCD_ADVERTISE_CLIENT_URLS`;
  const dataDir = resolve(dataDirOf(settings));
  if (hasVolume && !dataDir.startsWith("/bitnami/"))
    yield `the data is in ${dataDir} and not in the volume ${volume}, ${unlike}, and may be lost with the container: set ETCD_DATA_DIR=${volume}/data, and convert existing data with ETCD_FROM_ETCD=${volume}/data`;
  if (exists(configFile) && !settings.isSet("config-file"))
    yield `${configFile} is not read, ${unlike}: name it in ETCD_CONFIG_FILE`;
  for (const name of ["ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY"]) {
    if (/^(yes|true|1)$/i.test(environment[name] ?? ""))
      yield `${name} restores no snapshot, ${unlike}: name the file in ETCD_FROM_ETCD`;
  }
}
