// Suggests --data-dir after a client command has failed to connect without it.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { shellWord } from "../../base/text/shellWord.ts";
import { serviceDataDir } from "../../cluster/container.ts";
import { type ConnectFailure, needsCertificates } from "../../net/connectFailure.ts";
import { pkiName } from "../../storage/directory/dataDir.ts";

const thisHost = /^(https?:\/\/)?(127\.[\d.]+|localhost|\[::1\])?:/;

/**
 * @param failures the connection errors, by endpoint.
 * @returns undefined if nothing points to a member of `init` or `join`.
 */
export function dataDirHint(
  failures: ReadonlyMap<string, ConnectFailure>,
  environment: NodeJS.ProcessEnv,
): string | undefined {
  const needsTls = [...failures.values()].some(needsCertificates);
  const isLocal = [...failures.keys()].every((endpoint) => thisHost.test(endpoint));
  const dataDir = [environment.ETCD_DATA_DIR, serviceDataDir].find(
    (directory) => directory && existsSync(join(directory, pkiName)),
  );

  if (dataDir && (needsTls || isLocal)) {
    return `To connect to the member on this host, add --data-dir ${shellWord(dataDir)}`;
  }
  // Without root's rights, the service's directory cannot be examined.
  return needsTls
    ? "On the host of a member that init or join created, add --data-dir with its data\ndirectory, and run the command as root or as the owner of that directory."
    : undefined;
}
