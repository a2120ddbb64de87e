// Replacing the files of a client's credentials.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  lstatSync,
  readdirSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { CredentialFiles, type Credentials } from "../../src/setup/credentialFiles.ts";

const needsLinks = { skip: process.platform === "win32" && "needs symbolic links" };

const version = (n: number): Credentials => ({ ca: `ca ${n}`, cert: `cert ${n}`, key: `key ${n}` });

/** Asserts that all three files are of the same version, and that it is one of these. */
function assertIsOneOf(actual: Credentials, allowed: readonly Credentials[]): void {
  assert.ok(
    allowed.some((credentials) => isDeepStrictEqual(actual, credentials)),
    `${JSON.stringify(actual)} is not one of ${JSON.stringify(allowed)}`,
  );
}

async function written(): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  await files.write(version(1));
  return files;
}

test(
  "after an interruption at any rename, the files match and can be replaced",
  needsLinks,
  async (t) => {
    const { rename } = fs;
    let left = Infinity;
    t.mock.method(fs, "rename", (from: string, to: string) =>
      left-- > 0 ? rename(from, to) : Promise.reject(new Error("killed")),
    );

    let renames = 0;
    for (let isComplete = false; !isComplete; renames++) {
      const files = await written();

      left = renames;
      isComplete = await files.replace(version(2)).then(
        () => true,
        () => false,
      );
      left = Infinity;

      if (isComplete) assert.deepEqual(files.read(), version(2));
      else assertIsOneOf(files.read(), [version(1), version(2)]);

      await files.replace(version(3));
      assert.deepEqual(files.read(), version(3));
    }

    assert.ok(renames > 3);
  },
);

test("the files keep their mode, and old keys are removed", needsLinks, async () => {
  const files = await written();
  chmodSync(files.file("key"), 0o640);
  const versions = (): string[] =>
    readdirSync(files.path).filter((name) => name.startsWith(".version-"));

  for (const n of [2, 3, 4]) {
    for (const name of versions()) utimesSync(join(files.path, name), 0, 0);
    await files.replace(version(n));
  }

  assert.equal(versions().length, 2);
  const modeOf = (part: "key" | "cert"): number => statSync(files.file(part)).mode & 0o777;
  assert.deepEqual({ key: modeOf("key"), cert: modeOf("cert") }, { key: 0o640, cert: 0o600 });
});

test("a copy that followed the links can be renewed", needsLinks, async () => {
  const files = await written();
  const copy = await written();
  await files.replace(version(2));
  await fs.cp(join(files.path, ".current/"), join(copy.path, ".current"), {
    recursive: true,
    dereference: true,
  });

  await copy.replace(version(3));
  assert.deepEqual(copy.read(), version(3));
});

test(
  "renewed files are not links of any kind, also after concurrent renewals",
  needsLinks,
  async () => {
    const files = await written();

    await files.replace(version(2));
    await Promise.all([3, 4].map((n) => files.replace(version(n))));

    assertIsOneOf(files.read(), [version(3), version(4)]);
    for (const part of ["ca", "key", "cert"] as const) {
      const stats = lstatSync(files.file(part));
      assert.deepEqual({ isFile: stats.isFile(), links: stats.nlink }, { isFile: true, links: 1 });
    }
  },
);

/** Replaces programs with shell scripts until the test ends. */
function replacePrograms(t: TestContext, scripts: Readonly<Record<string, string>>): void {
  const { PATH } = process.env;
  const directory = tempDir();
  t.after(() => Object.assign(process.env, { PATH }));
  for (const [name, script] of Object.entries(scripts)) {
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  process.env.PATH = `${directory}:${PATH}`;
}

const failingProgram = "exit 1";
/** Writes to descriptor 3, which is the new file, and so moves its offset. */
const cpThatWritesContents = "echo contents >&3";
/** Reports success without copying an ACL. */
const cpOfUutils = 'echo "cp (uutils coreutils)"';
/** Omits the "+" after the mode, which marks a file with an ACL. */
const lsThatHidesAcls = 'echo "drwx------ 2 root root"';

/** Replaces cp with a script that identifies itself as GNU's cp. */
const replaceCp = (t: TestContext, script: string): void =>
  replacePrograms(t, { cp: `[ "$1" != --version ] || exec echo "cp (GNU coreutils)"\n${script}` });

test("the files are intact where cp shares the descriptor, as on macOS", needsLinks, async (t) => {
  const files = await written();
  for (const part of ["ca", "key"] as const) chmodSync(files.file(part), 0o640);
  replaceCp(t, cpThatWritesContents);

  await files.replace(version(2));
  await files.saveEndpoints("https://a:1");

  assert.deepEqual(files.read(), version(2));
  assert.equal(files.endpoints, "https://a:1");
});

test("files that are overwritten match whenever the daemon can exit", needsLinks, async (t) => {
  const files = await written();
  chmodSync(files.file("key"), 0o640);
  replaceCp(t, failingProgram);

  const replaced = files.replace(version(2)).then(() => true);
  while (!(await Promise.race([replaced, nextTurn(false)]))) {
    assertIsOneOf(files.read(), [version(1), version(2)]);
  }

  assert.deepEqual(files.read(), version(2));
});

const setfacl = (...args: readonly string[]): boolean => spawnSync("setfacl", args).status === 0;

const needsRoot = { skip: process.getuid?.() !== 0 && "needs root" };
const needsAcls = {
  skip:
    needsRoot.skip ||
    (process.platform !== "linux" && "needs Linux") ||
    (!setfacl("-m", "u:1:r", tempDir()) && "needs setfacl"),
};

const app = 1234;
const other = 1235;
const group = 4321;

async function shared(): Promise<CredentialFiles> {
  const files = await written();
  chmodSync(files.path, 0o755);
  for (const part of ["ca", "key", "cert"] as const) chownSync(files.file(part), 0, group);
  return files;
}

/** Whether the user `app`, and another user in the files' group, can read the file. */
function readersOf(file: string): { app: boolean; groupMember: boolean } {
  const canRead = (user: { uid: number; gid: number }): boolean =>
    spawnSync("cat", [file], user).status === 0;

  return { app: canRead({ uid: app, gid: app }), groupMember: canRead({ uid: other, gid: group }) };
}

test("a renewal keeps an ACL, also where cp cannot copy it", needsAcls, async (t) => {
  const files = await shared();
  setfacl("-m", `u:${app}:r`, files.file("key"));

  for (const n of [2, 3, 4]) {
    if (n === 4) replaceCp(t, failingProgram);
    await files.replace(version(n));

    assert.deepEqual(files.read(), version(n));
    assert.deepEqual(readersOf(files.file("key")), { app: true, groupMember: false });
  }
});

for (const hasGetfacl of [true, false]) {
  test(
    `a renewal keeps an ACL that cp silently drops, ${hasGetfacl ? "with" : "without"} getfacl`,
    needsAcls,
    async (t) => {
      const files = await shared();
      const key = files.file("key");
      setfacl("-m", `u:${app}:r`, key);
      replacePrograms(t, {
        cp: cpOfUutils,
        gnucp: failingProgram,
        ...(!hasGetfacl && { getfacl: failingProgram }),
      });

      await files.replace(version(2));

      assert.deepEqual(files.read(), version(2));
      assert.deepEqual(readersOf(key), { app: true, groupMember: false });
      assert.equal(files.wasRenewed, hasGetfacl, "whether the files were replaced in one step");
    },
  );
}

test("the directory's default ACL neither adds a reader nor keeps one out", needsAcls, async () => {
  const files = await shared();
  chmodSync(files.file("key"), 0o640);
  setfacl("-d", "-m", `u:${app}:r,u:${other}:r`, files.path);

  await files.replace(version(2));

  for (const file of [files.file("key"), join(files.path, ".current/client.key")]) {
    assert.deepEqual(readersOf(file), { app: false, groupMember: true });
  }
});

test("a default ACL that ls does not show keeps no reader out", needsAcls, async (t) => {
  const files = await shared();
  setfacl("-m", `u:${app}:r`, files.file("key"));
  setfacl("-d", "-m", `u:${app}:r`, files.path);
  replacePrograms(t, { ls: lsThatHidesAcls });

  await files.replace(version(2));

  const readers = readersOf(join(files.path, ".current/client.key"));
  assert.deepEqual(readers, { app: true, groupMember: false });
});

test(
  "another user's renewal keeps the group, or fails if a reader would change",
  needsRoot,
  async () => {
    /** Renews as the user `other`, who is then a member of `renewerGroup`. */
    const replaceAs = async (renewerGroup: number, files: CredentialFiles): Promise<void> => {
      const groups = process.getgroups?.() ?? [];
      process.setgroups?.([renewerGroup]);
      process.seteuid?.(other);
      await files.replace(version(2)).finally(() => {
        process.seteuid?.(0);
        process.setgroups?.(groups);
      });
    };

    for (const { owner, renewerGroup, succeeds } of [
      // The owner changes, but root can read the files anyway.
      { owner: 0, renewerGroup: group, succeeds: true },
      // Only root can give the new files to `app`, which would lose its access.
      { owner: app, renewerGroup: group, succeeds: false },
      // The renewer is not in the files' group, whose members would lose their access.
      { owner: other, renewerGroup: other, succeeds: false },
    ]) {
      const files = await shared();
      chmodSync(files.path, 0o777);
      for (const part of ["ca", "key", "cert"] as const) {
        chownSync(files.file(part), owner, group);
        chmodSync(files.file(part), 0o640);
      }

      if (succeeds) await replaceAs(renewerGroup, files);
      else await assert.rejects(replaceAs(renewerGroup, files), /must keep its owner and group/);

      assert.deepEqual(files.read(), version(succeeds ? 2 : 1));
      assert.equal(statSync(files.file("key")).gid, group);
      if (!succeeds) assert.equal(readdirSync(files.path).length, 3);
    }
  },
);

test("writing credentials again keeps the access rights of the files", needsLinks, async () => {
  const files = await written();
  const modeOfKey = (): number => statSync(files.file("key")).mode & 0o777;
  chmodSync(files.file("key"), 0o604);

  await files.write(version(2));
  assert.deepEqual(files.read(), version(2));
  assert.equal(modeOfKey(), 0o604);

  await fs.rm(files.file("cert"));
  await files.write(version(3));
  assert.deepEqual(files.read(), version(3));
  assert.equal(modeOfKey(), 0o604);
});

test("the endpoints follow the members unless the user has written them", async () => {
  const edit = (text: string) => (files: CredentialFiles) =>
    fs.writeFile(join(files.path, "endpoints"), text);
  const generate = (files: CredentialFiles) => files.saveEndpoints("a,b");
  const choose = (files: CredentialFiles) => files.chooseEndpoints("a");

  for (const [steps, expected] of [
    [[generate], "a,c"],
    [[generate, edit("lb\n")], "lb"],
    [[generate, edit("a\n")], "a"],
    [[choose], "a"],
    // Another member lists the same URLs in another order.
    [[(files: CredentialFiles) => files.saveEndpoints("c,a")], "c,a"],
    // As from an earlier release.
    [[edit("a\n")], "a,c"],
    [[edit("a,lb\n")], "a,lb"],
  ] as const) {
    const files = await written();
    for (const step of steps) await step(files);
    await files.saveEndpoints("a,c");
    assert.equal(files.endpoints, expected);
  }
});

test("the lock admits one process, and is taken over when it is old", async () => {
  const files = await written();
  const other = new CredentialFiles(files.path);
  const work = async (): Promise<string> => "done";

  await files.withLock(async () => assert.equal(await other.withLock(work), undefined));
  await assert.rejects(files.withLock(async () => assert.fail()));
  assert.equal(await other.withLock(work), "done");

  const lock = join(files.path, ".lock");
  writeFileSync(lock, "");
  assert.equal(await other.withLock(work), undefined);
  utimesSync(lock, 0, 0);
  assert.equal(await other.withLock(work), "done");
  assert.equal(lstatSync(lock, { throwIfNoEntry: false }), undefined);
});
