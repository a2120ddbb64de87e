// Warns about defaults that have an unexpected effect in a container.
import { isAbsolute, resolve } from "node:path";
import { type Container, findMount } from "../../cluster/container.ts";
import { etcdPaths } from "./directories.ts";

const unreachable = "only on localhost, which published ports and other containers cannot reach";

export const memberOnLoopback = `the member listens ${unreachable}: pass --listen-client-urls http://0.0.0.0:2379 and --advertise-client-urls http://HOST:2379`;

export const devOnLoopback = `the members listen ${unreachable}: pass --host 0.0.0.0, and --ui write for the dashboard`;

/**
 * A restore does not move to etcd's volume, because a script may use the relative path afterwards.
 */
export function outsideVolume(container: Container, dataDir: string): string | undefined {
  const own = resolve(container.workingDirectory, dataDir);
  if (isAbsolute(dataDir) || findMount(container, own)?.isAnonymous === false) return undefined;
  const meant = etcdPaths(container, dataDir).find((one) => findMount(container, one)?.isWritable);
  if (meant === undefined || meant === own) return undefined;
  return `${own} is lost with the container; to restore to the volume, pass --data-dir ${meant}`;
}
