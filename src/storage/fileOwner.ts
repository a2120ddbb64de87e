// Operators run tools as root on the directories of a service, which has to open what they write.
import fs from "node:fs";
import path from "node:path";
import { errorCode } from "../base/builtins.ts";

/**
 * Gives a file, or a directory with its content, to the owner of `reference`. It does nothing
 * unless the process runs as root.
 */
export function inheritOwner({
  file,
  reference,
}: {
  readonly file: string;
  readonly reference: string;
}): void {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = fs.statSync(reference);
  if (uid === 0) return;

  if (fs.lstatSync(file).isDirectory()) {
    for (const name of fs.readdirSync(file)) {
      inheritOwner({ file: path.join(file, name), reference });
    }
  }

  try {
    fs.lchownSync(file, uid, gid);
  } catch (error) {
    // Root lacks this right in some containers and on NFS; the file then stays its own.
    const code = errorCode(error);
    if (code !== "EPERM" && code !== "EINVAL") throw error;
  }
}
