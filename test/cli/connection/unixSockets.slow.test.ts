// Endpoints that are unix sockets, for each way in which the command talks to a member.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { relative } from "node:path";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { createServer as createSecureServer } from "node:tls";
import { readPage } from "../../../src/admin/connection/page.ts";
import { parseEndpoint } from "../../../src/net/endpoint.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { Server } from "../../support/servers/server.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

const skip = !hasOpenssl() && noOpensslReason;

test("requests, locks and HTTP pages work over Unix sockets", { skip }, async (t) => {
  using folder = new CertificateFolder();
  await using member = await Server.start({ members: 1 });
  const port = Number(member.endpoints.join().split(":")[1]);
  const relay = (socket: Socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});
  const { cert, key } = folder.issue("server");
  const tls = { cert: readFileSync(cert), key: readFileSync(key), ALPNProtocols: ["h2"] };

  const plain = folder.file("a b#.sock");
  const secure = folder.file("server:1");
  const misnamed = folder.file("other");
  for (const path of [plain, secure, misnamed]) {
    const listeners = path === plain ? createServer(relay) : createSecureServer(tls, relay);
    t.after(() => void listeners.close());
    await once(listeners.listen(path), "listening");
  }

  const ctl = (...args: string[]) => ownCtl({ tool: "quorlet", args: ["--endpoints", ...args] });
  const cacert = `--cacert=${folder.ca.cert}`;
  for (const [endpoint, ...flags] of [
    [`unix://${plain}`],
    [`unix://${relative(".", plain)}`],
    [`unix:${plain}`],
    [`unixs://${secure}`, cacert],
    [`unix://${secure}`, cacert],
  ] as const) {
    assert.equal((await ctl(endpoint, ...flags, "put", "a", "1")).stdout, "OK\n", endpoint);
    assert.equal((await ctl(endpoint, ...flags, "lock", "l", "echo", "held")).stdout, "held\n");

    const place = parseEndpoint(endpoint, flags.length > 0);
    assert.ok(place);
    const page = await readPage(place, "/version", {
      tls: { ca: readFileSync(folder.ca.cert) },
      timeoutMs: 60_000,
    });
    assert.match("text" in page ? page.text : page.message, /etcdserver/);
  }

  const get = ["get", "a", "--command-timeout=1s"];
  await retryTransient(async () => {
    const [wrong, missing, empty] = await Promise.all([
      ctl(`unixs://${misnamed}`, cacert, ...get),
      ctl(`unix://${folder.file("missing")}`, ...get),
      ctl("unix://", ...get),
    ]);
    assert.match(wrong.stderr, /does not match certificate/);
    assert.match(missing.stderr, /no such socket/);
    assert.match(empty.stderr, /an endpoint must be host:port/);
  }, "the connections fail before the timeout");
});
