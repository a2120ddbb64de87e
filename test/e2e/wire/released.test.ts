// Data directories as released builds left them, opened by each engine: every pair, lease and old revision is there.
// $QUORLET_RELEASED is a folder with one folder for each release, and in that NAME.tar.gz and NAME.expected.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { onEachEngine } from "../../storage/storeFixture.ts";
import { Child } from "../../support/child.ts";
import { serverEntry } from "../../support/paths.ts";

const folder = mkdtempSync(join(tmpdir(), "quorlet-released-"));
after(() => rmSync(folder, { recursive: true, force: true }));

const startMsMax = 60_000;

interface Pair {
  readonly key: string;
  readonly value?: string;
  readonly create_revision: string | number;
  readonly mod_revision: string | number;
  readonly version: string | number;
  readonly lease?: string | number;
}

/** What the release told of the directory: pairs, revision, live leases, and an older value of one key. */
interface Expected {
  readonly pairs: readonly string[];
  readonly revision: string;
  readonly key: string;
  readonly value: string;
}

function expectedOf(file: string): Expected {
  const text = readFileSync(file, "utf8");
  const end = text.lastIndexOf("}") + 1;
  const { kvs, revision }: { readonly kvs: readonly Pair[]; readonly revision: number } =
    JSON.parse(text.slice(0, end));
  const [key = "", value = ""] = text.slice(end).trim().split("\n").slice(-2);
  return { pairs: kvs.map(textOf), revision: `${revision}`, key, value };
}

const textOf = ({ key, value = "", ...pair }: Pair): string =>
  `${key}=${value} ${pair.create_revision} ${pair.mod_revision} ${pair.version}`;

const base64 = (text: string): string => Buffer.from(text).toString("base64");

interface Range {
  readonly kvs?: readonly Pair[];
  readonly header: { readonly revision: string };
}

async function range(endpoint: string, body: object): Promise<Range> {
  const url = `http://${endpoint}/v3/kv/range`;
  const answer = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  return (await answer.json()) as Range;
}

const releases = process.env.QUORLET_RELEASED;
if (releases === undefined)
  test("released data", { skip: "$QUORLET_RELEASED is not said" }, () => {});
const archives = (releases === undefined ? [] : readdirSync(releases, { recursive: true }))
  .map(String)
  .filter((name) => name.endsWith(".tar.gz"));

for (const archive of archives) {
  onEachEngine(`${archive} tells what it told its release`, async (engine) => {
    const name = join(releases ?? "", archive.slice(0, -".tar.gz".length));
    const place = mkdtempSync(join(folder, "data-"));
    execFileSync("tar", ["-xzf", `${name}.tar.gz`, "-C", place]);
    const dataDir = join(place, ...readdirSync(place));
    const flags = name.endsWith("serve")
      ? [
          "--listen-peer-urls=http://127.0.0.1:0",
          "--listen-client-urls=http://127.0.0.1:0",
          "--advertise-client-urls=http://127.0.0.1:0",
        ]
      : ["--client-ports", "0,0,0"];
    const verb = name.endsWith("serve") ? "serve" : "dev";
    const want = expectedOf(`${name}.expected`);
    // Once as it was left, and once as this build left it.
    for (let life = 0; life < 2; life++) {
      const child = new Child({
        command: process.execPath,
        args: [serverEntry, verb, "--data-dir", dataDir, "--store-engine", engine, ...flags],
      });
      try {
        const [, endpoint = ""] = await child.line({
          pattern: /^ready ETCDCTL_ENDPOINTS=([^,\s]+)/,
          timeoutMs: startMsMax,
        });
        const { kvs = [], header } = await range(endpoint, { key: "AA==", range_end: "AA==" });
        assert.deepEqual(kvs.map(textOf), want.pairs);
        assert.equal(header.revision, want.revision);
        const revision = `${Number(want.revision) - 3}`;
        const old = await range(endpoint, { key: base64(want.key), revision });
        assert.equal(old.kvs?.[0]?.value, base64(want.value));
      } finally {
        await child.stop();
      }
    }
  });
}
