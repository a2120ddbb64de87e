// Recognizes a container of Quorlet's image, and finds its volumes.
import { readFileSync } from "node:fs";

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
