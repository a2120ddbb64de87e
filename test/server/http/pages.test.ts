// Text pages, compressed if the client accepts gzip.
import assert from "node:assert/strict";
import { connect } from "node:http2";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { textPage } from "../../../src/server/http/pages.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";

const text = "etcd_server_has_leader 1\n".repeat(10_000);

test("metrics are compressed on request, over HTTP/1.1 and HTTP/2", async (t) => {
  const methods = { unary: new Map(), stream: new Map() };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const pages = new Map([["/metrics", textPage("text/plain", () => text)]]);
  const listener = new Listener({ onInternalError });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError, pages }));
  t.after(() => listener.close({ graceMs: 0 }));
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });

  const rows: readonly (readonly [accepted: string, isCompressed: boolean])[] = [
    ["gzip", true],
    ["deflate, GZIP;q=0.5, br", true],
    ["gzip; q=1.0", true],
    ["gzip;q=0", false],
    ["gzip;q=0.000, identity", false],
    ["identity", false],
    ["xgzip", false],
    ["", false],
  ];

  for (const [accepted, isCompressed] of rows) {
    const headers = { "accept-encoding": accepted, connection: "close" };
    const response = await fetch(`http://127.0.0.1:${port}/metrics`, { headers });
    assert.equal(response.headers.get("content-encoding"), isCompressed ? "gzip" : null, accepted);
    const length = Number(response.headers.get("content-length"));
    assert.equal(length < text.length / 10, isCompressed, accepted);
    // The client unfolds it.
    assert.equal(await response.text(), text);
  }

  const session = connect(`http://127.0.0.1:${port}`);
  const stream = session.request({ ":path": "/metrics", "accept-encoding": "gzip" });
  const parts: Buffer[] = [];
  for await (const part of stream) parts.push(part as Buffer);
  session.destroy();
  assert.equal(gunzipSync(Buffer.concat(parts)).toString(), text);
});
