// Recognizes a container of Quorlet's image, finds its volumes, and words its warnings.
import { readFileSync } from "node:fs";
import { isAbsolute, join, resolve } from "node:path";

export interface Mount {
  readonly path: string;
  readonly isWritable: boolean;
  /** Whether it has no name, like the volume that an engine creates for the image's VOLUME. */
  readonly isAnonymous: boolean;
}

export interface Container {
  /** The root directory, which is "/" except in tests. */
  readonly root: string;
  readonly workingDirectory: string;
  /** The mounts, in the order in which they were made. */
  readonly mounts: readonly Mount[];
}

/** The directory of the systemd unit and of the image. */
export const serviceDataDir = "/var/lib/quorlet";

const etcdWorkingDirectories = ["/", "/var/lib/etcd"];

export const isImage = (environment: NodeJS.ProcessEnv): boolean =>
  environment.QUORLET_IMAGE === "1";

export const thisContainer = (): Container => ({
  root: "/",
  workingDirectory: process.cwd(),
  mounts: parseMounts(readFileSync("/proc/self/mountinfo", "utf8")),
});

/** Leaves out the root file system. @see proc_pid_mountinfo(5) */
export function parseMounts(text: string): readonly Mount[] {
  return text.split("\n").flatMap((line) => {
    const [, , , source = "", escaped = "/", options = ""] = line.split(" ");
    const path = escaped.replace(/\\([0-7]{3})/g, (_, octal: string) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    // Docker, Podman and containerd name the directory of such a volume with a random ID.
    const isAnonymous = /\/[0-9a-f]{64}(\/_data)?$/.test(source);
    return path === "/" ? [] : [{ path, isWritable: options.startsWith("rw"), isAnonymous }];
  });
}

/** @returns undefined for a path in the container's own file system. */
export const findMount = ({ mounts }: Container, path: string): Mount | undefined =>
  mounts.findLast((mount) => `${path}/`.startsWith(`${mount.path}/`));

/**
 * Lists where etcd would resolve a relative path. If the user has set a working directory, etcd
 * would use it too.
 */
export function etcdPaths({ root, workingDirectory }: Container, path: string): readonly string[] {
  if (workingDirectory !== join(root, serviceDataDir)) return [resolve(workingDirectory, path)];
  return [...new Set(etcdWorkingDirectories.map((one) => resolve(join(root, one), path)))];
}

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

const unreachable = "only on localhost, which published ports and other containers cannot reach";

export const memberOnLoopback = `the member listens ${unreachable}: pass --listen-client-urls http://0.0.0.0:2379 and --advertise-client-urls http://HOST:2379`;

export const devOnLoopback = `the members listen ${unreachable}: pass --host 0.0.0.0, and --ui write for the dashboard`;
