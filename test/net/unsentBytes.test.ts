import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { writeDirectly } from "../../src/net/directIo.ts";
import { limitUnsentBytes } from "../../src/net/unsentBytes.ts";

test("the kernel accepts little for a client that does not read", {
  skip: process.platform !== "linux" && "needs Linux",
}, async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1").pause();
  const [socket] = (await once(server, "connection")) as [Socket];
  t.after(() => [client, socket].map((each) => each.on("error", () => {}).destroy()));

  assert.equal(limitUnsentBytes(socket, 16_384), undefined);
  const chunk = Buffer.alloc(16_384);
  let accepted = 0;
  for (let written = 1; written > 0; accepted += written) {
    written = writeDirectly(socket, chunk, chunk.length);
  }

  // This includes the client's receive buffer. Without the limit, it is about 4 MB.
  assert.ok(accepted > 0 && accepted < 1_000_000, `${accepted} bytes`);
});
