// The members of compose.yml as the image starts them: its command, a link by etcd's name, and
// their variables.
import assert from "node:assert/strict";
import { readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { projectRoot, serverEntry } from "../../support/paths.ts";

interface Service {
  readonly environment: Readonly<Record<string, string>>;
}

const readyMsMax = 60_000;

test("each Compose file builds its image once", () => {
  for (const name of ["compose.yml", "compose.tls.yml"]) {
    const { services } = parse(readFileSync(join(projectRoot, ".deploy", name), "utf8"), {
      merge: true,
    });
    const all = Object.values<Record<string, unknown>>(services);
    assert.equal(all.filter(({ build }) => build !== undefined).length, 1, name);
    for (const { image, pull_policy } of all) {
      assert.deepEqual({ image, pull_policy }, { image: "quorlet", pull_policy: "never" });
    }
  }
});

test("a recovery gets the variables with which the backup reached S3", () => {
  const read = (path: string): string => readFileSync(join(projectRoot, path), "utf8");
  const { environment, volumes } = parse(read(".deploy/compose.recover.yml")).services.m0;
  const passed = new Map<string, string>(environment.map((line: string) => line.split("=")));

  const settings = read("src/backup/destination/s3Settings.ts");
  const needed = [...settings.matchAll(/read(?:\(|, )"(\w+)"/g)].map(([, name = ""]) => name);
  assert.ok(needed.includes("AWS_CA_BUNDLE"));
  for (const name of ["http_proxy", "https_proxy", "no_proxy"]) {
    needed.push(name, name.toUpperCase());
  }

  // Server-side encryption is requested only for writes.
  const missing = needed.filter((name) => !passed.has(name) && !name.startsWith("QUORLET_S3_SSE"));
  assert.deepEqual(missing, []);

  const { target } = volumes.find(({ source }: { source: string }) => /AWS_CA_BUNDLE/.test(source));
  assert.equal(passed.get("AWS_CA_BUNDLE"), `\${AWS_CA_BUNDLE:+${target}}`);
});

test("the members of the compose file find each other and serve", async () => {
  const text = readFileSync(join(projectRoot, ".deploy/compose.yml"), "utf8");
  const { services }: { readonly services: Readonly<Record<string, Service>> } = parse(text, {
    merge: true,
  });
  const names = Object.keys(services);
  assert.equal(names.length, 3);
  const ports = await freePorts(2 * names.length);

  // Here all hosts are one, so each has ports of its own.
  const here = (value: string, self: string): string =>
    value.replace(/\/\/([\w.]+):(2379|2380)/g, (_, host: string, port: string) => {
      const at = names.indexOf(host === "0.0.0.0" ? self : host);
      assert.notEqual(at, -1, `${host} is a service`);
      return `//127.0.0.1:${ports[2 * at + (port === "2379" ? 0 : 1)]}`;
    });

  const folder = tempDir();
  const command = join(folder, "etcd");
  symlinkSync(serverEntry, command);
  const members = names.map((name) => {
    const { environment = {} } = services[name] ?? {};
    const env = Object.fromEntries(
      Object.entries(environment).map(([key, value]) => [key, here(value, name)]),
    );
    env.ETCD_DATA_DIR = join(folder, name);
    return new Child({ command: process.execPath, args: [command], env });
  });

  try {
    await Promise.all(
      members.map((member) => member.line({ pattern: /^ready /, timeoutMs: readyMsMax })),
    );

    const [first, last] = [ports[0], ports[4]].map(
      (port) => new GatewayClient(`127.0.0.1:${port}`),
    );
    await first?.post("/v3/kv/put", { key: "YQ==", value: "Yg==" });
    const found = await last?.post("/v3/kv/range", { key: "YQ==" });
    assert.match(found?.text ?? "", /"value":"Yg=="/);
    first?.close();
    last?.close();
  } finally {
    await Promise.all(members.map((member) => member.kill9()));
    rmSync(folder, { recursive: true, force: true });
  }
});
