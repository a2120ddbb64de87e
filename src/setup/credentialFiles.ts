// The directory of a client's credentials.
//
// Two files cannot be replaced in one step, so a renewal turns them into links through `.current`,
// as Kubernetes does for a Secret, and then replaces only that link. At every moment, the
// certificate and the key therefore match. Afterwards they become independent files again, because
// `kubectl cp` skips symbolic links and delivers hard links as empty files.

import { randomBytes } from "node:crypto";
import { existsSync, ftruncateSync, lstatSync, rmSync, statSync, writeFileSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { unreachable } from "../base/assert.ts";
import { attempt } from "../base/attempt.ts";
import { errorCode, errorMessage } from "../base/builtins.ts";
import { namingFile } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import {
  hasSameUrls,
  membersName,
  credentialNames as names,
  parseEndpoints,
} from "../client/credentialDirectory.ts";
import { readTextFile, writeFileDurably } from "../storage/jsonFile.ts";
import { makeDirectoryDurably, syncDirectoryAsync, syncHandle } from "../storage/syncDirectory.ts";
import { AclError, copyAccess, mayHaveAcl, removeAcl, unlessForbidden } from "./fileAccess.ts";

export interface Credentials {
  readonly ca: string;
  readonly key: string;
  readonly cert: string;
}

const parts = ["ca", "key", "cert"] as const;
const currentName = ".current";
const reloadedName = ".reloaded";
const versionPrefix = ".version-";
/** A younger version may be one that another process is writing. */
const abandonedMs = 60_000;
const lockName = ".lock";
/** An older lock was left by a crash, or belongs to a renewal that hangs. */
export const lockMsMax = 10_000;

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

  /** The addresses to connect to, separated by commas; "" if unknown. */
  get endpoints(): string {
    const file = path.join(this.path, "endpoints");
    return existsSync(file) ? parseEndpoints(readTextFile(file)) : "";
  }

  /**
   * Lists the members' client URLs, unless the user has written other addresses.
   * @returns false if those were kept.
   */
  async saveEndpoints(members: string): Promise<boolean> {
    if (members === "") return true;

    const listed = this.endpoints;
    const recorded = await this.#recordedMembers();
    // A directory of an earlier release has no record, and neither has a copy of its visible files.
    const isGenerated =
      recorded === undefined
        ? listed.split(",").every((url) => members.split(",").includes(url))
        : recorded === listed || (recorded !== "" && listed === members);
    if (listed !== "" && !isGenerated) return false;

    if (recorded === listed && hasSameUrls(listed, members)) return true;
    await this.withLock(async () => {
      if (this.endpoints !== listed) return;
      if (listed !== members) await this.#writeNote("endpoints", members);
      if (recorded !== members) await this.#recordMembers(members);
    });
    return true;
  }

  /**
   * Keeps the processes that share the directory from doing the same work at once. A lock is taken
   * over after `ageMsMax`, so `replace` does not depend on it.
   *
   * @returns undefined, without calling `work`, if another process has the lock.
   */
  async withLock<T>(work: () => Promise<T>, ageMsMax = lockMsMax): Promise<T | undefined> {
    const file = path.join(this.path, lockName);
    const unlock = (): void => attempt(() => rmSync(file, { force: true }));
    const found = lstatSync(file, { throwIfNoEntry: false });
    if (found !== undefined) {
      if (Math.abs(Date.now() - found.mtimeMs) < ageMsMax) return undefined;
      unlock();
    }

    try {
      writeFileSync(file, "", { flag: "wx" });
    } catch (error) {
      if (errorCode(error) === "EEXIST") return undefined;
      throw this.#notWritable(error);
    }

    // A script may end while it waits for a member.
    process.once("exit", unlock);
    try {
      return await work();
    } finally {
      process.off("exit", unlock);
      unlock();
    }
  }

  /** Without the record, an outdated list cannot be told from one that the user has written. */
  get hasMembersRecord(): boolean {
    return existsSync(path.join(this.path, membersName));
  }

  /** Lists addresses that no renewal replaces. */
  async chooseEndpoints(endpoints: string): Promise<void> {
    await this.#recordMembers("");
    await this.#writeNote("endpoints", endpoints);
  }

  #recordedMembers(): Promise<string | undefined> {
    const text = fs.readFile(path.join(this.path, membersName), "utf8");
    return text.then(parseEndpoints, () => undefined);
  }

  /** Everyone may read the record, because `chown DIR/*` skips hidden files. */
  #recordMembers(members: string): Promise<void> {
    const file = path.join(this.path, membersName);
    return writeFileDurably(file, `${members}\n`, (handle) =>
      handle.chmod(0o644).catch(unlessForbidden),
    );
  }

  /** The serial number of the certificate for which the daemon's command last succeeded. */
  get reloaded(): string | undefined {
    const file = path.join(this.path, reloadedName);
    return existsSync(file) ? readTextFile(file).trim() : undefined;
  }

  saveReloaded(serial: string): Promise<void> {
    return this.#writeNote(reloadedName, serial);
  }

  get wasRenewed(): boolean {
    return existsSync(path.join(this.path, currentName));
  }

  /** These files are not secret, so they can do without an ACL that cannot be copied. */
  #writeNote(name: string, line: string): Promise<void> {
    const file = path.join(this.path, name);
    const reference = existsSync(file) ? file : this.file("ca");
    return writeFileDurably(file, `${line}\n`, (handle) =>
      copyAccess(reference, handle).catch(() => handle.chmod(0o644)),
    );
  }

  /** Files that exist keep their access rights. */
  async write(credentials: Credentials): Promise<void> {
    await makeDirectoryDurably(this.path);
    const existing = parts.filter((part) => existsSync(this.file(part)));
    if (existing.length === parts.length) return this.replace(credentials);

    for (const part of parts) {
      const file = this.file(part);
      await writeFileDurably(file, credentials[part], async (handle) => {
        if (existing.includes(part)) await copyAccess(file, handle);
      });
    }
  }

  /** @throws {StartError} if `replace` would fail, as on a read-only or full volume. */
  async checkReplaceable(): Promise<void> {
    const probe = path.join(this.path, newVersion());
    try {
      await fs.writeFile(probe, "\n", { flag: "wx" });
    } catch (error) {
      throw this.#notWritable(error);
    } finally {
      await fs.unlink(probe).catch(() => {});
    }

    const version = await this.#writeVersion({ ca: "", key: "", cert: "" });
    if (version === undefined) await this.#overwrite(undefined);
    else await fs.rm(version, { recursive: true });
  }

  #notWritable(error: unknown): StartError {
    return new StartError(`${this.path} must be writable for a renewal: ${errorMessage(error)}`);
  }

  /** Exactly those who could read a file can read it afterwards; otherwise nothing changes. */
  async replace(credentials: Credentials): Promise<void> {
    const version = await this.#writeVersion(credentials);
    if (version === undefined) return this.#overwrite(credentials);
    if (!(await this.#isLinked()) && !(await this.#convertToLinks())) {
      await this.#moveOutOf(version);
      return;
    }

    // A reader may have resolved the link, but not opened the file yet.
    const previous = await this.#currentVersion();
    await this.#link(currentName, path.basename(version));
    const current = await this.#convertToFiles();

    for (const name of await fs.readdir(this.path)) {
      if (!name.startsWith(versionPrefix) || name === previous || name === current) continue;
      const other = path.join(this.path, name);
      const { mtimeMs = Date.now() } = (await fs.lstat(other).catch(() => undefined)) ?? {};
      if (Math.abs(Date.now() - mtimeMs) > abandonedMs) {
        await fs.rm(other, { recursive: true, force: true });
      }
    }
  }

  /**
   * Overwrites the files in place, which keeps an ACL that cannot be copied but is not atomic.
   * Without credentials, it only checks that this is possible.
   */
  async #overwrite(credentials: Credentials | undefined): Promise<void> {
    const handles = new Map<keyof Credentials, fs.FileHandle>();
    try {
      for (const part of parts) {
        const file = await fs.realpath(this.file(part));
        if (!file.startsWith((await fs.realpath(this.path)) + path.sep)) {
          throw new StartError(`${this.file(part)} must not be a link to another directory`);
        }
        const flags = fs.constants.O_WRONLY | fs.constants.O_NOFOLLOW;
        handles.set(part, await namingFile("write", file, () => fs.open(file, flags)));
      }
      if (credentials === undefined) return;

      // The writes are synchronous, because the daemon may exit between any two event-loop turns.
      for (const [part, { fd }] of handles) {
        writeFileSync(fd, credentials[part]);
        ftruncateSync(fd, Buffer.byteLength(credentials[part]));
      }
      for (const handle of handles.values()) await syncHandle(handle);
    } finally {
      for (const handle of handles.values()) await handle.close();
    }
  }

  #currentVersion(): Promise<string> {
    return fs.readlink(path.join(this.path, currentName));
  }

  async #isLinked(): Promise<boolean> {
    const targets = await Promise.all(parts.map((part) => this.#readLink(part)));
    return parts.every((part, at) => targets[at] === currentPathOf(part));
  }

  /** Whether the file is a link that no renewal has made. */
  async isForeignLink(part: keyof Credentials): Promise<boolean> {
    const target = await this.#readLink(part);
    return target !== undefined && target !== currentPathOf(part);
  }

  #readLink(part: keyof Credentials): Promise<string | undefined> {
    return fs.readlink(this.file(part)).catch(() => undefined);
  }

  /** Turns the files into links to the same contents. Returns false without symbolic links. */
  async #convertToLinks(): Promise<boolean> {
    const probe = path.join(this.path, newVersion());
    try {
      await fs.symlink(currentName, probe);
    } catch (error) {
      if (["EPERM", "ENOTSUP", "ENOSYS"].includes(`${errorCode(error)}`)) return false;
      throw error;
    }
    await fs.unlink(probe);

    const current = path.join(this.path, currentName);
    // A copy that followed the links has made it a directory.
    if (lstatSync(current, { throwIfNoEntry: false })?.isDirectory()) {
      await this.#moveOutOf(await this.#copyToNewVersion(this.path));
      await fs.rm(current, { recursive: true });
    }

    await this.#link(currentName, path.basename(await this.#copyToNewVersion(this.path)));
    for (const part of parts) await this.#link(names[part], currentPathOf(part));
    return true;
  }

  /** Turns the links back into files with the same contents. Returns the current version. */
  async #convertToFiles(): Promise<string> {
    const version = await this.#currentVersion();
    await this.#moveOutOf(await this.#copyToNewVersion(path.join(this.path, version)));
    // Another process has renewed the files meanwhile, so they may be from both versions.
    return version === (await this.#currentVersion()) ? version : this.#convertToFiles();
  }

  /** @returns a new version with the contents of the files in the directory. */
  async #copyToNewVersion(directory: string): Promise<string> {
    const version = await this.#writeVersion(new CredentialFiles(directory).read());
    return version ?? unreachable("a version has just been written");
  }

  async #moveOutOf(version: string): Promise<void> {
    for (const part of parts) await fs.rename(path.join(version, names[part]), this.file(part));
    await syncDirectoryAsync(this.path);
    await fs.rmdir(version);
  }

  /** @returns a new directory with these files; undefined if their ACLs cannot be copied. */
  async #writeVersion(credentials: Credentials): Promise<string | undefined> {
    if (process.platform === "win32") return undefined;

    const version = path.join(this.path, newVersion());
    // Nobody may open a file before it has its final access rights.
    await fs.mkdir(version, 0o700);
    try {
      if (parts.some((part) => mayHaveAcl(statSync(this.file(part))))) await removeAcl(version);
      for (const part of parts) {
        await writeFileDurably(path.join(version, names[part]), credentials[part], (handle) =>
          copyAccess(this.file(part), handle),
        );
      }

      // The outer directory and the files themselves decide who may read them.
      await fs.chmod(version, 0o755).catch(unlessForbidden);
      const { uid, gid } = await fs.stat(this.path);
      await fs.lchown(version, uid, gid).catch(unlessForbidden);
      await syncDirectoryAsync(this.path);
      return version;
    } catch (error) {
      await fs.rm(version, { recursive: true, force: true });
      if (error instanceof AclError) return undefined;
      throw error;
    }
  }

  async #link(name: string, target: string): Promise<void> {
    const temporary = path.join(this.path, newVersion());
    await fs.symlink(target, temporary);
    await fs.rename(temporary, path.join(this.path, name));
    await syncDirectoryAsync(this.path);
  }
}

const currentPathOf = (part: keyof Credentials): string => path.join(currentName, names[part]);

const newVersion = (): string => `${versionPrefix}${randomBytes(6).toString("hex")}`;
