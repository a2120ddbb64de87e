// The directories that a member chooses in the image, for each arrangement of volumes and data.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { type Container, outsideVolume, parseMounts } from "../../../src/cluster/container.ts";
import { chooseDirectories, withoutImageDefault } from "../../../src/launch/image/directories.ts";
import { gatherSettings } from "../../../src/launch/serve/sources.ts";
import type { ServeFlag } from "../../../src/launch/settings/settings.ts";

const folder = tempDir();
const own = "/var/lib/quorlet";
const image = { QUORLET_IMAGE: "1", ETCD_DATA_DIR: own };
const quorletData = (directory: string): string => `${directory}/member/quorlet.json`;
const etcdData = (directory: string): string => `${directory}/member/snap/db`;

interface Situation {
  /** As for `docker run --volume`, without the source. The image's anonymous volume is added. */
  readonly volumes?: readonly string[];
  readonly files?: readonly string[];
  readonly line?: string;
  readonly configFile?: string;
  readonly variables?: NodeJS.ProcessEnv;
  readonly workingDirectory?: string;
}

function containerOf({ volumes = [], files = [], workingDirectory = own }: Situation): Container {
  const root = mkdtempSync(join(folder, "root-"));
  for (const file of files.map((one) => join(root, one))) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, "");
  }

  const mounts = [own, ...volumes].map((text, i) => {
    const [path = "", mode] = text.split(":");
    return { path: join(root, path), isWritable: mode !== "ro", isAnonymous: i === 0 };
  });
  return { root, workingDirectory: join(root, workingDirectory), mounts };
}

/** @returns the flag's value followed by the warnings, or the error. */
async function outcomeOf(situation: Situation, flag: ServeFlag = "data-dir"): Promise<string> {
  const { line = "", configFile, variables } = situation;
  const container = containerOf(situation);
  const settings = gatherSettings({
    args: configFile === undefined ? line.split(" ").filter(Boolean) : ["--config-file=etcd.yml"],
    environment: withoutImageDefault({ ...image, ...variables }),
    readFile: () => Buffer.from(configFile ?? ""),
  });

  const text = await chooseDirectories(settings, container).then(
    (chosen) => [chosen.text(flag), ...chosen.warnings].join("; "),
    (error: Error) => `error: ${error.message}`,
  );
  return text.replaceAll(container.root, "");
}

async function check(rows: readonly (readonly [Situation, string | RegExp])[]): Promise<void> {
  for (const [situation, wanted] of rows) {
    const found = await outcomeOf(situation);
    const title = JSON.stringify(situation);
    if (typeof wanted === "string") assert.equal(found, wanted, `${title} gives ${found}`);
    else assert.match(found, wanted, `${title} gives ${found}`);
  }
}

test("a new member uses the volume that etcd would have used", () =>
  check([
    [{ volumes: ["/default.etcd"] }, "/default.etcd"],
    [{ volumes: ["/m1.etcd"], line: "--name m1" }, "/m1.etcd"],
    [{ volumes: ["/var/lib/etcd"], variables: { ETCD_NAME: "m1" } }, "/var/lib/etcd/m1.etcd"],
    [{ volumes: ["/var/lib/etcd/default.etcd"] }, "/var/lib/etcd/default.etcd"],
    [{ volumes: ["/data"], line: "--data-dir data/m1" }, "/data/m1"],
    [{ volumes: ["/var/lib/etcd"], line: "--data-dir ./data" }, "/var/lib/etcd/data"],
    [{ volumes: ["/m1.etcd"], configFile: "name: m1" }, "/m1.etcd"],
    [{ volumes: ["/data"], configFile: "data-dir: data" }, "/data"],
    [{ volumes: ["/work"], workingDirectory: "/work" }, "/work/default.etcd"],
    // Several members can share a volume.
    [
      { volumes: ["/var/lib/etcd"], files: [quorletData("/var/lib/etcd/m2.etcd")] },
      "/var/lib/etcd/default.etcd",
    ],
  ]));

test("without such a volume, or with an absolute path, the image's defaults apply", () =>
  check([
    [{}, own],
    [{ volumes: [own] }, own],
    [{ volumes: ["/certs", "/default.etcd.old", "/var/lib/etcd:ro"] }, own],
    [{ line: "--data-dir data" }, `${own}/data`],
    [{ configFile: "name: m1" }, `${own}/m1.etcd`],
    [{ volumes: ["/default.etcd"], line: "--data-dir /data" }, "/data"],
    [{ volumes: ["/default.etcd"], line: `--data-dir ${own}` }, own],
    [{ volumes: ["/default.etcd"], variables: { ETCD_DATA_DIR: `${own}/data` } }, `${own}/data`],
    [{ volumes: [own, "/var/lib/etcd"] }, /^\/var\/lib\/quorlet; \S+ is not used, .* volume too$/],
  ]));

test("a member keeps the directory that has its data", () => {
  const atRisk = /^\/var\/lib\/quorlet; \/default.etcd is not used.* lost with the container/;
  return check([
    [{ volumes: ["/default.etcd"], files: [quorletData(own)] }, atRisk],
    [{ volumes: ["/default.etcd"], files: [`${own}/quorlet.json`] }, atRisk],
    [{ volumes: ["/default.etcd"], files: [`${own}/quorlet-pki/member.json`] }, atRisk],
    [{ volumes: ["/default.etcd"], files: [`${own}/.restoring/store`] }, atRisk],
    [{ volumes: ["/default.etcd"], files: [quorletData(own), etcdData("/default.etcd")] }, atRisk],
    [{ volumes: [own, "/var/lib/etcd"], files: [quorletData(own)] }, own],
    [{ volumes: ["/default.etcd"], files: [`${own}/.quorlet.lock`] }, "/default.etcd"],
    [{ volumes: [own, "/default.etcd"], files: [quorletData("/default.etcd")] }, "/default.etcd"],
    [
      { volumes: ["/default.etcd", "/var/lib/etcd"], files: [quorletData("/default.etcd")] },
      "/default.etcd",
    ],
    [
      { volumes: ["/m1.etcd"], files: [quorletData(`${own}/m1.etcd`)], configFile: "name: m1" },
      /^\/var\/lib\/quorlet\/m1.etcd; \/m1.etcd is not used/,
    ],
  ]);
});

test("a member never starts empty beside etcd's data, and does not guess", () => {
  const files = [etcdData("/default.etcd")];
  const refusal = /^error: \S+ holds data, but the member would start empty .* --data-dir$/;
  return check([
    // The server then rejects etcd's data, and names --from-etcd.
    [{ volumes: ["/default.etcd"], files }, "/default.etcd"],
    [{ volumes: ["/default.etcd:ro"], files }, "/default.etcd"],
    [{ volumes: ["/default.etcd", own], files }, refusal],
    [{ volumes: ["/default.etcd"], files, line: "--name m1" }, refusal],
    [{ volumes: ["/var/lib/etcd"], files: [etcdData("/var/lib/etcd")] }, refusal],
    [{ volumes: ["/etcd-data"], files: [quorletData("/etcd-data")] }, refusal],
    [{ volumes: ["/default.etcd", "/var/lib/etcd"] }, /^error: etcd could have used .*--data-dir$/],
  ]);
});

test("an import goes to the volume of its source, unless that is read-only or there is another", async () => {
  const importing = { files: [etcdData("/default.etcd")], line: "--from-etcd /default.etcd" };
  await check([
    [{ ...importing, volumes: ["/default.etcd"] }, "/default.etcd"],
    [{ ...importing, volumes: ["/default.etcd:ro"] }, own],
    [{ ...importing, volumes: ["/default.etcd", own] }, own],
    [
      { ...importing, volumes: ["/default.etcd", own], line: "--initial-cluster-state existing" },
      own,
    ],
  ]);

  const relative = { ...importing, volumes: ["/default.etcd"], line: "--from-etcd ./default.etcd" };
  assert.equal(await outcomeOf(relative, "from-etcd"), "/default.etcd");
});

test("a relative --wal-dir follows the same rules", async () => {
  const line = "--wal-dir wal";
  assert.equal(await outcomeOf({ line }, "wal-dir"), `${own}/wal`);

  const mounted = { line, volumes: ["/var/lib/etcd"] };
  assert.equal(await outcomeOf(mounted, "wal-dir"), "/var/lib/etcd/wal");

  const used = { ...mounted, files: [`${own}/wal/segment`] };
  assert.match(await outcomeOf(used, "wal-dir"), /^\/var\/lib\/quorlet\/wal; /);
});

test("outside the image, ETCD_DATA_DIR is a setting", () => {
  assert.deepEqual(withoutImageDefault({ ETCD_DATA_DIR: own }), { ETCD_DATA_DIR: own });
});

test("a restore warns if its relative path misses the volume", () => {
  const container = containerOf({ volumes: ["/default.etcd"] });
  assert.match(outsideVolume(container, "default.etcd") ?? "", /--data-dir \S+\/default.etcd$/);
  assert.equal(outsideVolume(container, "other"), undefined);
  assert.equal(outsideVolume(containerOf({ volumes: [own, "/data"] }), "data"), undefined);
});

test("the mounts are read from mountinfo", () => {
  const id = "0123456789abcdef".repeat(4);
  const text = `1 0 0:50 / / rw,relatime - overlay overlay rw
2 1 8:1 /var/lib/docker/volumes/${id}/_data /docker rw,relatime master:1 - ext4 /dev/sda1 rw
3 1 8:1 /var/lib/containerd/io.containerd.grpc.v1.cri/containers/${id}/volumes/${id} /cri rw - ext4 /dev/sda1 rw
4 1 8:1 /var/lib/docker/volumes/etcd/_data /my\\040data ro,relatime - ext4 /dev/sda1 rw
`;

  assert.deepEqual(parseMounts(text), [
    { path: "/docker", isWritable: true, isAnonymous: true },
    { path: "/cri", isWritable: true, isAnonymous: true },
    { path: "/my data", isWritable: false, isAnonymous: false },
  ]);
});
