// Stock clients log in, and are permitted or denied with the same output as with etcd.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { credentials } from "@grpc/grpc-js";
import { Etcd3 } from "etcd3";
import type { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../../support/certificates.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../../support/clients/etcdctl.ts";
import { goClient, noGo } from "../../../support/clients/goClient.ts";
import { findPython, noPythonReason } from "../../../support/clients/pythonEtcd3.ts";
import { makeUsers } from "../../../support/clients/user.ts";
import { WireClient } from "../../../support/clients/wireClient.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { serveMember } from "../../../support/servers/servedMember.ts";

const binary = findEtcd();
const noEtcd = binary ? false : noEtcdReason;
const python = findPython();
const folder = tempDir();
const cheap = ["--bcrypt-cost", "4"];
const commandMsMax = 120_000;
let own: ProcessCluster | undefined;
let real: ProcessCluster | undefined;

before(async () => {
  if (binary === undefined) return;
  [own, real] = await Promise.all([serveMember(cheap), Etcd.start({ binary, flags: cheap })]);
  for (const endpoint of endpoints()) {
    const wire = new WireClient(endpoint);
    await makeUsers(wire);
    wire.close();
  }
});

after(async () => {
  await own?.[Symbol.asyncDispose]();
  await real?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true });
});

const endpoints = (): readonly string[] => [own?.endpoint ?? "", real?.endpoints[0] ?? ""];

type Lines = readonly string[];

/** What one prints, when the other prints the same. */
async function sameFromBoth(
  send: (endpoint: string) => Promise<Lines>,
  both = endpoints(),
): Promise<Lines> {
  const [got, wanted] = await Promise.all(both.map(send));
  assert.deepEqual(got, wanted);
  assert.ok(got);
  return got;
}

async function linesOf(command: string, args: Lines): Promise<Lines> {
  const { stdout } = await promisify(execFile)(command, args, { timeout: commandMsMax });
  return stdout.trimEnd().split("\n");
}

/** Credentials and command line. */
const commands: readonly (readonly [string, string])[] = [
  ["ann:ann", "put a 1"],
  ["ann:ann", "get a"],
  ["ann:ann", "put secret 1"],
  ["ann:ann", "get a z"],
  ["ann:wrong", "get a"],
  ["nobody:x", "get a"],
  ["", "get a"],
  ["ann:ann", "user list"],
  ["ann:ann", "user get ann"],
  ["ann:ann", "role get r"],
  ["ann:ann", "role get other"],
  ["root:root", "user list"],
  ["root:root", "user get ann --detail"],
  ["root:root", "user get none"],
  ["root:root", "role add other"],
  ["root:root", "role grant-permission other readwrite x y"],
  ["root:root", "role grant-permission other read p --prefix"],
  ["root:root", "role grant-permission other write z --from-key"],
  ["root:root", "role get other"],
  ["root:root", "role revoke-permission other x y"],
  ["root:root", "role revoke-permission other x y"],
  ["root:root", "user add eve:eve"],
  ["root:root", "user add eve:eve"],
  ["root:root", "user grant-role eve other"],
  ["eve:eve", "put zz 1"],
  ["root:root", "user revoke-role eve other"],
  ["eve:eve", "put zz 2"],
  ["root:root", "role delete other"],
  ["root:root", "role list"],
  ["root:root", "user delete eve"],
  ["eve:eve", "get a"],
  ["root:root", "user delete root"],
  ["root:root", "del secret zz"],
];

for (const { path, version } of findEtcdctls()) {
  test(`etcdctl ${version} authenticates as it does with etcd`, { skip: noEtcd }, async () => {
    const printed = await sameFromBoth(async (endpoint) => {
      const responses: string[] = [];
      for (const [user, command] of commands) {
        const args = [...(user === "" ? [] : ["--user", user]), ...command.split(" ")];
        const call = { binary: { path, version }, endpoints: [endpoint], args };
        const { code, stdout, stderr } = await etcdctl(call);
        // The log of the client itself has its time.
        const printed = stderr.split("\n").filter((line) => !line.startsWith("{"));
        responses.push(`${user} ${command}: ${code} ${stdout}${printed.join(" ")}`);
      }
      return responses;
    });

    assert.match(printed[0] ?? "", /0 OK/);
    assert.match(printed[2] ?? "", /permission denied/);
  });
}
if (findEtcdctls().length === 0) {
  test("etcdctl authenticates as it does with etcd", { skip: noEtcdctlReason }, () => {});
}

test("the Go client authenticates as it does with etcd", { skip: noEtcd || noGo }, async () => {
  const command = await goClient(folder);
  const printed = await sameFromBoth((endpoint) => linesOf(command, ["users", endpoint]));
  assert.equal(printed[0], "ann a <nil> <nil> true");
  assert.match(printed[1] ?? "", /^ann secret etcdserver: permission denied/);
});

// It shows its token over TLS alone.
const noPython =
  noEtcd || (python ? false : noPythonReason) || (hasOpenssl() ? false : noOpensslReason);
test("python3-etcd3 authenticates as it does with etcd", { skip: noPython }, async () => {
  assert.ok(binary);
  using files = new CertificateFolder();
  const { cert, key } = files.issue("localhost");
  const flags = [...cheap, "--cert-file", cert, "--key-file", key];
  await using ownSecure = await serveMember(flags, "https");
  await using realSecure = await Etcd.start({ binary, flags, scheme: "https" });
  const secure = [ownSecure.endpoint, realSecure.endpoints[0] ?? ""];

  const send = async (endpoint: string): Promise<Lines> => {
    const wire = new WireClient(endpoint, credentials.createSsl(readFileSync(files.ca.cert)));
    await makeUsers(wire);
    wire.close();
    const script = `
import etcd3
def told(act):
    try: return act()
    except Exception as e: return type(e).__name__ + " " + str(getattr(e, "details", lambda: "")())
for user, password in [("ann", "ann"), ("root", "root"), ("ann", "wrong")]:
    client = told(lambda: etcd3.client(host="localhost", port=${endpoint.split(":")[1]}, timeout=30,
        ca_cert=${JSON.stringify(files.ca.cert)}, user=user, password=password))
    if isinstance(client, str): print(user, client); continue
    for key in ["a", "secret"]:
        print(user, key, told(lambda: client.put(key, "py") is not None), told(lambda: client.get(key)[0]))
`;
    return linesOf(python ?? "", ["-c", script]);
  };

  const printed = await sameFromBoth(send, secure);
  assert.equal(printed[0], "ann a True b'py'");
  assert.match(printed[1] ?? "", /permission denied/);
});

test("npm's etcd3 authenticates as it does with etcd", { skip: noEtcd }, async () => {
  const printed = await sameFromBoth(async (endpoint) => {
    const responses: string[] = [];
    for (const [username, password] of [
      ["ann", "ann"],
      ["root", "root"],
      ["ann", "wrong"],
    ] as const) {
      const client = new Etcd3({ hosts: endpoint, auth: { username, password } });
      for (const key of ["a", "secret"]) {
        const asked = client
          .put(key)
          .value("js")
          .then(() => client.get(key).string());
        responses.push(
          `${username} ${key} ${await asked.catch((e: Error) => `${e.name} ${e.message}`)}`,
        );
      }
      client.close();
    }
    return responses;
  });

  assert.equal(printed[0], "ann a js");
  assert.match(printed[1] ?? "", /permission denied/);
});

test("curl authenticates as it does with etcd", { skip: noEtcd }, async () => {
  const printed = await sameFromBoth(async (endpoint) => {
    const post = async (path: string, body: object, token?: string): Promise<string> => {
      const header = token === undefined ? [] : ["-H", `Authorization: ${token}`];
      const url = `http://${endpoint}/v3/${path}`;
      const lines = await linesOf("curl", ["-sS", "-d", JSON.stringify(body), ...header, url]);
      return lines.join("");
    };

    const ann = { name: "ann", password: "ann" };
    const { token } = JSON.parse(await post("auth/authenticate", ann));
    const key = Buffer.from("a").toString("base64");
    const secret = Buffer.from("secret").toString("base64");
    const responses = [
      await post("kv/put", { key, value: key }, token),
      await post("kv/range", { key }, token),
      await post("kv/put", { key: secret }, token),
      await post("kv/range", { key }, "none"),
      await post("kv/range", { key }),
      await post("auth/authenticate", { ...ann, password: "x" }),
      await post("auth/user/list", {}, token),
    ];

    return responses.map((response) => {
      const { message, code, kvs } = JSON.parse(response);
      return JSON.stringify([message, code, kvs?.[0]?.value]);
    });
  });

  assert.equal(printed[1], '[null,null,"YQ=="]');
  assert.match(printed[2] ?? "", /permission denied/);
});
