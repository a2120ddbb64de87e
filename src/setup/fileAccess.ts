// Gives a new file the access rights of the one that it replaces: its owner, group, mode and ACL.
// Node.js can neither read nor write an ACL, so the system's programs do that.
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Stats } from "node:fs";
import fs from "node:fs/promises";
import { errorCode } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";

const programMsMax = 10_000;

/** The system has no program that can copy or remove an ACL, as with BusyBox. */
export class AclError extends StartError {}

/** On Linux, the group's bits limit all entries of an ACL, so without them it has no effect. */
export const mayHaveAcl = ({ mode }: Stats): boolean =>
  process.platform !== "linux" || (mode & 0o070) !== 0;

/**
 * @throws {StartError | AclError} unless exactly those who can read `reference` can read `file`.
 */
export async function copyAccess(reference: string, file: fs.FileHandle): Promise<void> {
  const wanted = await fs.stat(reference);
  // Only root may give a file away, but others may still choose its group.
  await file.chown(-1, wanted.gid).catch(unlessForbidden);
  await file.chown(wanted.uid, -1).catch(unlessForbidden);

  const { uid, gid } = await file.stat();
  const isGroupReader = (wanted.mode & 0o040) !== 0;
  const isPublic = (wanted.mode & 0o004) !== 0;
  const losesOwner = uid !== wanted.uid && wanted.uid !== 0 && !(isGroupReader && isPublic);
  if (losesOwner || (gid !== wanted.gid && isGroupReader !== isPublic)) {
    throw new StartError(
      `${reference} must keep its owner and group (${wanted.uid}:${wanted.gid}), but this user can only create it as ${uid}:${gid}: renew as root, or as its owner with that group`,
    );
  }

  if (mayHaveAcl(wanted)) {
    if (!(await copyAcl(reference, file.fd))) {
      throw new AclError(`neither cp nor setfacl can copy the ACL of ${reference}`);
    }
    // Except on Linux, this has also copied the contents, and moved the descriptor's offset.
    await file.truncate();
  }
  await file.chmod(wanted.mode & 0o777).catch(unlessForbidden);
}

/** @returns false if no program can do it. */
async function copyAcl(reference: string, fd: number): Promise<boolean> {
  // The programs get the descriptor, because someone could replace the path with a link.
  const succeeds = async (program: string, ...args: readonly string[]): Promise<boolean> =>
    (await run(program, [...args, "/dev/fd/3"], fd)) !== undefined;
  if (process.platform !== "linux") return succeeds("cp", "-p", reference);

  // The cp of uutils reports success without copying the ACL. Ubuntu installs GNU's beside it.
  for (const cp of ["cp", "gnucp"]) {
    if ((await run(cp, ["--version"]))?.includes("(GNU coreutils)")) {
      return succeeds(cp, "--attributes-only", "--preserve=all", reference);
    }
  }

  const acl = await run("getfacl", ["--omit-header", "--numeric", "--no-effective", reference]);
  return acl !== undefined && succeeds("setfacl", "--set", acl.trim().replaceAll("\n", ","));
}

/** Removes the ACL that a new directory has inherited, which could keep readers out of it. */
export async function removeAcl(directory: string): Promise<void> {
  if (process.platform !== "linux") return;
  // setfacl comes first, because the ls of BusyBox and of some versions of uutils shows no ACL.
  if ((await run("setfacl", ["-P", "-b", "-k", directory])) !== undefined) return;
  if ((await run("ls", ["-ld", directory]))?.[10] === "+") {
    throw new AclError(`setfacl cannot remove the ACL of ${directory}`);
  }
}

/** @returns the output; undefined if the program is missing or fails. */
async function run(
  program: string,
  args: readonly string[],
  fd?: number,
): Promise<string | undefined> {
  const child = spawn(program, args, {
    stdio: ["ignore", "pipe", "ignore", fd ?? "ignore"],
    env: { PATH: [process.env.PATH ?? [], "/usr/bin", "/bin"].flat().join(":") },
    signal: AbortSignal.timeout(programMsMax),
  });

  let output = "";
  child.stdout?.on("data", (bytes) => {
    output += bytes;
  });
  const [code] = await once(child, "close").catch(() => []);
  return code === 0 ? output : undefined;
}

/** Only root may give a file away, and some file systems have no owners. */
export function unlessForbidden(error: unknown): void {
  if (!["EPERM", "EINVAL", "ENOTSUP"].includes(`${errorCode(error)}`)) throw error;
}
