// The directory of a client's credentials.
//
// `credentials NAME` writes ordinary files. Two files cannot be replaced in one step, so a renewal turns
// them into links through `.current`, as Kubernetes does for a Secret, and then replaces only that link.
// At every moment, the certificate and the key therefore match.
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { errorCode, errorMessage } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";
import { readTextFile, writeFileDurably } from "../storage/jsonFile.ts";
import { makeDirectoryDurably, syncDirectoryAsync } from "../storage/syncDirectory.ts";

export interface Credentials {
  readonly ca: string;
  readonly key: string;
  readonly cert: string;
}

const names = { ca: "ca.crt", key: "client.key", cert: "client.crt" } as const;
const parts = ["ca", "key", "cert"] as const;
const currentName = ".current";
const versionPrefix = ".version-";
/** A younger version may be one that another process is writing. */
const abandonedMs = 60_000;

export class CredentialFiles {
  readonly path: string;

  constructor(directory: string) {
    this.path = path.resolve(directory);
  }

  file(part: keyof Credentials): string {
    return path.join(this.path, names[part]);
  }

  read(): Credentials {
    const text = (part: keyof Credentials): string => readTextFile(this.file(part));
    return { ca: text("ca"), key: text("key"), cert: text("cert") };
  }

  /** The members' client URLs at the last issue or renewal, separated by commas; "" if unknown. */
  get endpoints(): string {
    const file = path.join(this.path, "endpoints");
    return existsSync(file) ? readTextFile(file).trim() : "";
  }

  async saveEndpoints(endpoints: string): Promise<void> {
    if (endpoints === "" || endpoints === this.endpoints) return;
    await writeLike(path.join(this.path, "endpoints"), `${endpoints}\n`, this.file("ca"));
  }

  async write(credentials: Credentials): Promise<void> {
    await makeDirectoryDurably(this.path);
    if (await this.#isLinked()) return this.replace(credentials);
    for (const part of parts) await writeFileDurably(this.file(part), credentials[part]);
  }

  /** @throws {StartError} if the directory cannot take new files, as on a read-only or full volume. */
  async checkWritable(): Promise<void> {
    const probe = path.join(this.path, newVersion());
    try {
      await fs.writeFile(probe, "\n", { flag: "wx" });
    } catch (error) {
      throw new StartError(`${this.path} must be writable for a renewal: ${errorMessage(error)}`);
    } finally {
      await fs.unlink(probe).catch(() => {});
    }
  }

  /** The files keep their owner and mode. */
  async replace(credentials: Credentials): Promise<void> {
    if (!(await this.#isLinked()) && !(await this.#convertToLinks())) {
      for (const part of parts)
        await writeLike(this.file(part), credentials[part], this.file(part));
      return;
    }
    // A reader may have resolved the link, but not opened the file yet.
    const previous = await fs.readlink(path.join(this.path, currentName));
    const current = await this.#publish(credentials);
    for (const name of await fs.readdir(this.path)) {
      if (!name.startsWith(versionPrefix) || name === previous || name === current) continue;
      const version = path.join(this.path, name);
      const { mtimeMs = Date.now() } = (await fs.lstat(version).catch(() => undefined)) ?? {};
      if (Math.abs(Date.now() - mtimeMs) > abandonedMs)
        await fs.rm(version, { recursive: true, force: true });
    }
  }

  async #isLinked(): Promise<boolean> {
    const targets = await Promise.all(
      parts.map((part) => fs.readlink(this.file(part)).catch(() => "")),
    );
    return parts.every((part, at) => targets[at] === path.join(currentName, names[part]));
  }

  /** Changes no contents. @returns false if links are not available, as for most users of Windows. */
  async #convertToLinks(): Promise<boolean> {
    if (process.platform === "win32") return false;
    const current = path.join(this.path, currentName);
    const credentials = this.read();
    // A copy that followed the links has made it a directory.
    if ((await fs.lstat(current).catch(() => undefined))?.isDirectory()) {
      for (const part of parts)
        await writeLike(this.file(part), credentials[part], this.file(part));
      await fs.rm(current, { recursive: true });
    }
    const probe = path.join(this.path, newVersion());
    try {
      await fs.symlink(currentName, probe);
    } catch (error) {
      if (["EPERM", "ENOTSUP", "ENOSYS"].includes(`${errorCode(error)}`)) return false;
      throw error;
    }
    await fs.unlink(probe);
    await this.#publish(credentials);
    for (const part of parts) await this.#link(names[part], path.join(currentName, names[part]));
    return true;
  }

  /** @returns the name of the version that is now current. */
  async #publish(credentials: Credentials): Promise<string> {
    const name = newVersion();
    const version = path.join(this.path, name);
    await makeDirectoryDurably(version);
    // The outer directory and the files themselves decide who may read them.
    await fs.chmod(version, 0o755);
    await copyOwner(version, this.path);
    for (const part of parts)
      await writeLike(path.join(version, names[part]), credentials[part], this.file(part));
    await this.#link(currentName, name);
    return name;
  }

  async #link(name: string, target: string): Promise<void> {
    const temporary = path.join(this.path, newVersion());
    await fs.symlink(target, temporary);
    await fs.rename(temporary, path.join(this.path, name));
    await syncDirectoryAsync(this.path);
  }
}

const newVersion = (): string => `${versionPrefix}${randomBytes(6).toString("hex")}`;

/** Writes a file with the owner and mode of `reference`. */
async function writeLike(file: string, text: string, reference: string): Promise<void> {
  const { mode, uid, gid } = await fs.stat(reference);
  await writeFileDurably(file, text, async (handle) => {
    await handle.chown(uid, gid).catch(unlessForbidden);
    await handle.chmod(mode & 0o777).catch(unlessForbidden);
  });
}

async function copyOwner(directory: string, reference: string): Promise<void> {
  const { uid, gid } = await fs.stat(reference);
  await fs.lchown(directory, uid, gid).catch(unlessForbidden);
}

/** Only root may give a file away, and some file systems have no owners. */
function unlessForbidden(error: unknown): void {
  if (!["EPERM", "EINVAL", "ENOTSUP"].includes(`${errorCode(error)}`)) throw error;
}
