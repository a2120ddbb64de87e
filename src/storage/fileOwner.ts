// Operators run tools as root on the directories of a service, which has to open what they write.
import fs from "node:fs";
import path from "node:path";

/** Gives a file, or a folder with its content, to the owner of `like`. Only root can and need do so. */
export function giveToOwner({
  file,
  like,
}: {
  readonly file: string;
  readonly like: string;
}): void {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = fs.statSync(like);
  if (uid === 0) return;
  if (fs.lstatSync(file).isDirectory()) {
    for (const name of fs.readdirSync(file)) giveToOwner({ file: path.join(file, name), like });
  }
  try {
    fs.lchownSync(file, uid, gid);
  } catch (error) {
    // Root lacks this right in some containers and on NFS; the file then stays its own.
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code !== "EPERM" && code !== "EINVAL") throw error;
  }
}
