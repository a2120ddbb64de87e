// The addresses that `init` and `join` derive from --tunnel, and their place in a join token.
import assert from "node:assert/strict";
import { test } from "node:test";
import { memberFlags } from "../../../src/launch/setup/memberFlags.ts";
import { parseSetupLine } from "../../../src/launch/setup/setupLine.ts";
import { formatToken, newSecret, parseToken } from "../../../src/setup/joinToken.ts";
import { parseConfig } from "../serve/given.ts";

const flagsOf = (...args: readonly string[]) =>
  memberFlags(parseSetupLine("init", args, {})).config.flags;

test("a tunnel is published in one spelling, for peers and for clients", () => {
  const rows = [
    ["https://a.example.org/quorlet", "tunnel+https://a.example.org:443/quorlet"],
    ["HTTPS://A.example.org:443/x/y/", "tunnel+https://a.example.org:443/x/y"],
    ["wss://a.example.org", "tunnel+https://a.example.org:443"],
    ["tunnel+https://a.example.org:443/q", "tunnel+https://a.example.org:443/q"],
    ["http://[2001:db8::1]:8080/", "tunnel+http://[2001:db8::1]:8080"],
  ];

  for (const [given, url] of rows) {
    const flags = flagsOf(`--tunnel=${given}`);
    assert.equal(flags["initial-advertise-peer-urls"], url);
    assert.equal(flags["advertise-client-urls"], url);
  }
});

test("--advertise adds a direct URL for clients", () => {
  const flags = flagsOf("--tunnel=https://a.example.org", "--advertise=host1");
  assert.equal(flags.name, "host1");
  assert.equal(flags["initial-advertise-peer-urls"], "tunnel+https://a.example.org:443");
  assert.equal(
    flags["advertise-client-urls"],
    "tunnel+https://a.example.org:443,https://host1:2379",
  );
});

test("an invalid tunnel is rejected, and a password is not repeated", () => {
  for (const text of [
    "a.org",
    "ftp://a.org",
    "https://a.org/?x=1",
    "https://a.org/a,b",
    "https://0.0.0.0",
  ]) {
    assert.throws(() => flagsOf(`--tunnel=${text}`), /--tunnel: it must be a URL such as/, text);
  }

  assert.throws(
    () => flagsOf("--tunnel=https://me:hunter2@a.org"),
    ({ message }: Error) => /user name or password/.test(message) && !message.includes("hunter2"),
  );
});

test("--advertise with a port or a scheme names the flags that work", () => {
  for (const text of ["a.org:443", "https://a.org/quorlet"]) {
    assert.throws(() => flagsOf(`--advertise=${text}`), /--peer-port PORT.*--tunnel https:/);
  }
});

test("a server with etcd's flags cannot advertise a tunnel", () => {
  const args = ["--initial-advertise-peer-urls=tunnel+https://a.org:443"];
  assert.throws(
    () => parseConfig({ args, environment: {}, readFile: () => assert.fail() }),
    /only a member of init or join can have a tunnel/,
  );
});

test("a configuration file that is named like the record of init allows no tunnel", () => {
  const args = ["--config-file=etcd-member.json"];
  const file = {
    "initial-advertise-peer-urls": "tunnel+https://a.org:443",
    "peer-transport-security": { "cert-file": "peer.crt", "key-file": "peer.key" },
  };
  const readFile = (): Uint8Array => Buffer.from(JSON.stringify(file));

  assert.throws(
    () => parseConfig({ args, environment: {}, readFile }),
    /only a member of init or join can have a tunnel/,
  );
});

test("a token keeps the URLs of tunnels", () => {
  const token = {
    urls: ["tunnel+https://a.org:443/q", "https://b:2380", "tunnel+http://c:80"],
    fingerprint: "f".repeat(43),
    secret: newSecret(),
    cluster: { clusterId: "abc", historyId: "0123456789abcdef" },
  };

  assert.deepEqual(parseToken(formatToken(token)), token);
});
