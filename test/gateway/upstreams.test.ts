// Which endpoints mean the host of whoever dials them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { namesOwnHost, parseUpstream } from "../../src/gateway/upstreams.ts";

const ownHosts = [
  "localhost",
  "LOCALHOST.",
  "etcd.localhost",
  "127.0.1.1",
  "0.0.0.0",
  "[::]",
  "[::1]",
  "[::ffff:127.0.0.1]",
];

test("loopback and wildcard addresses, their names and Unix sockets mean the own host", () => {
  const urls = ownHosts.map((host) => `http://${host}:2379`);

  for (const url of [...urls, "unix:///run/etcd.sock", "tunnel+https://localhost/quorlet"]) {
    assert.equal(namesOwnHost(parseUpstream(url)), true, url);
  }
});

test("other addresses and names do not", () => {
  for (const url of [
    "http://10.0.0.1:2379",
    "http://localhost.example.org:2379",
    "tunnel+https://a.example.org/quorlet",
  ]) {
    assert.equal(namesOwnHost(parseUpstream(url)), false, url);
  }
});
