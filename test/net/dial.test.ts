// The dialler against sockets whose connection attempts the test completes, fails or leaves
// pending.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, isIP, Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { type DialOptions, dial } from "../../src/net/dial.ts";

const url = new URL("http://member.test:2380");
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const resolveTo = (addresses: readonly string[]) => async () =>
  addresses.map((address) => ({ address, family: isIP(address) }));
const errorWith = (code: string): Error => Object.assign(new Error(`connect ${code}`), { code });

/** No packet is sent: each attempt stays pending. */
async function start(t: TestContext, addresses: readonly string[], options: DialOptions = {}) {
  const attempts = new Map<string, Socket>();
  t.mock.method(Socket.prototype, "connect", function (this: Socket, [to]: [{ host: string }]) {
    attempts.set(to.host, this);
    return this;
  });
  const result = dial(url, { resolve: resolveTo(addresses), ...options });
  await turn();
  return { attempts, result };
}

test("a slow first address connects after the attempt on the second one has started", async (t) => {
  const { attempts, result } = await start(t, ["127.0.0.1", "::1"]);
  const first = attempts.get("127.0.0.1");
  assert.deepEqual(
    { attempts: attempts.size, timeoutMs: first?.timeout },
    { attempts: 1, timeoutMs: 250 },
  );

  first?.emit("timeout");
  attempts.get("::1")?.destroy(errorWith("ENETUNREACH"));
  await turn();
  first?.emit("connect");

  assert.equal(await result, first);
  assert.deepEqual(
    { attempts: attempts.size, isDestroyed: first?.destroyed, timeoutMs: first?.timeout },
    { attempts: 2, isDestroyed: false, timeoutMs: 0 },
  );
});

test("a silent first address is closed when the second one connects", async (t) => {
  const { attempts, result } = await start(t, ["::1", "127.0.0.1"]);
  attempts.get("::1")?.emit("timeout");
  attempts.get("127.0.0.1")?.emit("connect");
  assert.equal(await result, attempts.get("127.0.0.1"));
  assert.equal(attempts.get("::1")?.destroyed, true);
});

test("a failed address is followed immediately by one of the other family, and all errors are reported", async (t) => {
  const { attempts, result } = await start(t, ["127.0.0.1", "127.0.0.2", "127.0.0.1", "::1"]);
  const message = Array(3).fill("connect ECONNREFUSED").join("; ");
  const rejected = assert.rejects(result, { code: "ECONNREFUSED", message });

  for (const socket of attempts.values()) socket.emit("error", errorWith("ECONNREFUSED"));
  assert.deepEqual([...attempts.keys()], ["127.0.0.1", "::1", "127.0.0.2"]);
  await rejected;
});

test("a new address of the name is tried while the old one is silent, and again if it refuses", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let lookUp = resolveTo(["127.0.0.1"]);
  const { attempts, result } = await start(t, [], { resolve: () => lookUp(), refreshMs: 500 });
  const old = attempts.get("127.0.0.1");
  const refresh = async (next: typeof lookUp): Promise<void> => {
    lookUp = next;
    t.mock.timers.tick(500);
    await turn();
  };

  await refresh(lookUp);
  await refresh(() => Promise.reject(errorWith("ENOTFOUND")));
  assert.deepEqual([...attempts.values()], [old]);

  await refresh(resolveTo(["127.0.0.2"]));
  const refused = attempts.get("127.0.0.2") ?? assert.fail("the new address is not tried");
  refused.destroy(errorWith("ECONNREFUSED"));
  await turn();

  await refresh(lookUp);
  attempts.get("127.0.0.2")?.emit("connect");
  assert.equal(await result, attempts.get("127.0.0.2"));
  assert.equal((await result).destroyed, false);
  assert.equal(old?.destroyed, true);

  await refresh(() => assert.fail("the name is resolved after the connection was established"));
});

test("an aborted signal closes all pending attempts", async (t) => {
  const controller = new AbortController();
  const { attempts, result } = await start(t, ["127.0.0.1", "::1"], { signal: controller.signal });
  attempts.get("127.0.0.1")?.emit("timeout");

  controller.abort();
  await assert.rejects(result, { name: "AbortError" });
  assert.deepEqual(
    [...attempts.values()].map(({ destroyed }) => destroyed),
    [true, true],
  );
});

test("the timeout ends a lookup that hangs", async () => {
  const resolve = () => new Promise<never>(() => {});
  await assert.rejects(dial(url, { resolve, timeoutMs: 1 }), /timed out/);
});

test("an abort during the TLS handshake closes the connection", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");

  const controller = new AbortController();
  const result = dial(new URL(`https://member.test:${(server.address() as AddressInfo).port}`), {
    resolve: resolveTo(["::1", "127.0.0.1"]),
    signal: controller.signal,
  });
  const [accepted] = await once(server, "connection");
  const [hello] = await once(accepted, "data");
  assert.ok(hello.includes("member.test"), "the server name is sent");

  controller.abort();
  await Promise.all([assert.rejects(result, { name: "AbortError" }), once(accepted, "close")]);
});
