// A listener that answers health checks before it serves clients.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectPlain, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import type { MethodTable } from "../../../src/api/call.ts";
import { connectionPreface } from "../../../src/protocol/http2/frames.ts";
import { textPage } from "../../../src/server/http/pages.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener, waitingMsMax } from "../../../src/server/listener/listener.ts";
import { withOwnCertificate } from "../../../src/server/tls/selfSigned.ts";
import { ManualTimers } from "../../protocol/http2/manualTimers.ts";
import { turnsUntil } from "../../support/turns.ts";

const host = "127.0.0.1";
const get = (path: string, more = ""): string => `GET ${path} HTTP/1.1\r\nHost: a\r\n${more}\r\n`;
const emptySettings = Buffer.of(0, 0, 0, 4, 0, 0, 0, 0, 0);

for (const isSecure of [false, true]) {
  test(`only health checks are answered early, ${isSecure ? "with" : "without"} TLS`, async (t) => {
    const methods: MethodTable = { unary: new Map(), stream: new Map() };
    const onInternalError = (error: unknown): void => assert.fail(`${error}`);
    const pages = new Map([["/livez", textPage("text/plain", () => "alive")]]);
    const frontend = openHttpFrontend({ methods, pages, onInternalError });
    const listener = new Listener({ onInternalError });
    t.after(() => listener.close({ graceMs: 0 }));

    const rules = isSecure ? { tls: withOwnCertificate({ auto: true }, [host]) } : {};
    const { port } = await listener.listen({ host, port: 0 }, rules);
    const metrics = await listener.listen({ host, port: 0 }, { ...rules, serves: "metrics" });

    const send = async (data: string | Buffer, to = port): Promise<Socket> => {
      const ALPNProtocols = typeof data === "string" ? ["h2", "http/1.1"] : ["h2"];
      const secure =
        isSecure && connectTls({ host, port: to, ALPNProtocols, rejectUnauthorized: false });
      const socket = secure || connectPlain(to, host);
      socket.on("error", () => {});
      await once(socket, secure ? "secureConnect" : "connect");
      if (secure) assert.equal(secure.alpnProtocol, ALPNProtocols.at(-1));
      await new Promise((resolve) => socket.write(data, resolve));
      return socket;
    };
    const close = "Connection: close\r\n";

    listener.serveHealth(frontend);
    const grpc = await send(Buffer.concat([connectionPreface, emptySettings]));
    const other = await send(get("/v3/kv/range", close));
    assert.match(await text(await send(get("/livez", close), metrics.port)), /alive$/);
    assert.match(await text(await send(get("/livez"))), /Connection: close.*alive$/s);
    assert.deepEqual({ grpc: grpc.bytesRead, other: other.bytesRead }, { grpc: 0, other: 0 });

    listener.serve(methods, frontend);
    await once(grpc, "data");
    assert.match(await text(other), /^HTTP\/1.1 /);
    assert.match(await text(await send(get("/livez", close), metrics.port)), /alive$/);
    grpc.destroy();
  });
}

test("a waiting connection whose client has left does not stay open", async (t) => {
  const methods: MethodTable = { unary: new Map(), stream: new Map() };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const timers = new ManualTimers();
  const listener = new Listener({ onInternalError, timers });
  t.after(() => listener.close({ graceMs: 0 }));
  const { port } = await listener.listen({ host, port: 0 }, { serves: "grpc" });
  listener.serveHealth(openHttpFrontend({ methods, onInternalError }));

  const socket = connectPlain(port, host).on("error", () => {});
  socket.end(connectionPreface);
  await turnsUntil(() => listener.connectionCount === 1, "the connection is accepted");

  timers.advance(waitingMsMax);
  await turnsUntil(() => listener.connectionCount === 0, "the connection is closed");
});
