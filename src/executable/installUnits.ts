// Installs the systemd units and their user, which the Debian package would have brought, so that
// `init` and `join` need only the executable.
import { execFile } from "node:child_process";
import { existsSync, realpathSync } from "node:fs";
import { chmod } from "node:fs/promises";
import { promisify } from "node:util";
import { assert } from "../base/assert.ts";
import { embeddedFile } from "../base/executable.ts";
import { StartError } from "../base/startError.ts";
import { shellWord } from "../base/text/shellWord.ts";
import { writeFileDurably } from "../storage/jsonFile.ts";

/** The member's unit is last, because the installation is repeated only while that is missing. */
const units = ["quorlet-backup.service", "quorlet-renew@.service", "quorlet.service"];
/** The folders in which systemd looks for the program of `ExecStart=quorlet`, in order. */
const searchPath = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/** Keeps the user and the units that exist. The caller must reload systemd. */
export async function installUnits(): Promise<void> {
  const installed = searchPath.map((folder) => `${folder}/quorlet`).find(existsSync);
  if (installed === undefined || realpathSync(installed) !== process.execPath) {
    const target = installed ?? "/usr/local/bin/quorlet";
    throw new StartError(
      `the systemd service would run ${target}, but this program is ${process.execPath}: run install ${shellWord(process.execPath)} ${target}, and repeat the command with that file; or pass --data-dir to run in the foreground`,
    );
  }

  const user = 'u quorlet - "Quorlet" /var/lib/quorlet';
  await promisify(execFile)("systemd-sysusers", ["--inline", user]).catch((error: Error) => {
    throw new StartError(`cannot create the user quorlet: ${error.message.trim()}`);
  });

  for (const unit of units) {
    const file = `/etc/systemd/system/${unit}`;
    if (existsSync(file)) continue;

    const text = embeddedFile(`${process.execPath}/systemd/${unit}`);
    assert(text !== undefined, `the executable contains ${unit}`);
    await writeFileDurably(file, text.toString());
    await chmod(file, 0o644);
  }
}
