// The simulator's busy program, with a real member and no fault. This also shows that the model of
// keys and leases leads the program to the same results.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { DelayProxy, Link } from "../../bench/harness/proxy.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { Prng } from "../../src/base/prng.ts";
import { Client } from "../../src/client/client.ts";
import { asUser } from "../../src/client/connection/authChannel.ts";
import { dialGrpc } from "../../src/client/connection/grpcTransport.ts";
import { dialNode } from "../../src/client/connection/nodeSocket.ts";
import { SocketChannel } from "../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../src/client/connection/transport.ts";
import { makeUsers, textOf, User } from "../support/clients/user.ts";
import { WatchClient } from "../support/clients/watchClient.ts";
import { WireClient } from "../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../support/messages.ts";
import { BusyProgram } from "./simulator/busy/busyProgram.ts";
import { type Outsider, patient } from "./simulator/busy/context.ts";
import { History } from "./simulator/busy/history.ts";
import { loads } from "./simulator/busy/loads.ts";
import { Observer } from "./simulator/busy/observer.ts";

const seed = Number(process.env.QUORLET_SEED ?? Math.floor(Math.random() * 2 ** 31));
/** A lease survives if the machine stalls this process for a third of its TTL. */
const ttlSec = 6;
/** A call whose token has expired on its way is sent again, so a token must outlast a transfer. */
const tokenTtlSec = 15;
const bytesPerMs = 1_000;
/** A slow machine must not make the member look silent, which would be a fault. */
const limits = { idleTimeoutMs: 10_000, timeoutMsDefault: patient.timeoutMs };

const transports: Readonly<Record<string, Dial>> = {
  "a WebSocket": dialNode(undefined),
  gRPC: (url, listener) => dialGrpc(url, listener, {}),
};

/** Uses grpc-js, and so shares no code and no connection with the client. */
class WireOutsider implements Outsider, Disposable {
  readonly history = new History();
  readonly #wire: WireClient;
  readonly #watch: WatchClient;

  private constructor(wire: WireClient, token: string) {
    this.#wire = wire;
    this.#watch = new WatchClient(wire.endpoint, { token });
  }

  static async start(endpoint: string): Promise<WireOutsider> {
    const wire = new WireClient(endpoint);
    await makeUsers(wire);

    const outsider = new WireOutsider(wire, await new User(wire).token("root"));
    const watch = outsider.#watch;
    watch.create({ key: Buffer.of(0), range_end: Buffer.of(0) });
    await watch.until("the watch of all keys", () => watch.responses.length > 0);
    assert.equal(watch.responses[0]?.cancel_reason ?? "", "");
    return outsider;
  }

  async put(key: string, value: string): Promise<void> {
    await this.#call("Put", "Put", { key: Buffer.from(key), value: Buffer.from(value) });
  }

  async delete(key: string): Promise<void> {
    await this.#call("DeleteRange", "DeleteRange", { key: Buffer.from(key) });
  }

  async compact(revision: number): Promise<void> {
    await this.#call("Compact", "Compaction", { revision });
  }

  async catchUp(): Promise<void> {
    const revision = await this.#call("Range", "Range", { key: Buffer.from("any") });

    await this.#watch.until(`revision ${revision}`, () => {
      for (const { type, kv } of this.#watch.responses.splice(0).flatMap((r) => r.events ?? [])) {
        this.history.add({
          key: `${kv?.key}`,
          value: type ? undefined : `${kv?.value ?? ""}`,
          revision: Number(kv?.mod_revision),
          createRevision: Number(kv?.create_revision ?? 0),
          lease: BigInt(`${kv?.lease ?? 0}`),
        });
      }
      return this.history.revision >= revision;
    });
  }

  /** @returns the revision of the response. */
  async #call(method: string, type: string, fields: object): Promise<number> {
    const request = encodeMessage(`${type}Request`, fields);

    for (;;) {
      const token = await new User(this.#wire).token("root");
      const response = await this.#wire.call(`/etcdserverpb.KV/${method}`, request, { token });
      if (textOf(response).endsWith("invalid auth token")) continue;

      assert.ok(response.kind === "ok", `${method}: ${textOf(response)}`);
      return Number(Object(decodeMessage(`${type}Response`, response.message).header).revision);
    }
  }

  [Symbol.dispose](): void {
    this.#watch.close();
    this.#wire.close();
  }
}

function startMember(): Promise<ProcessCluster> {
  const secret = join(tempDir(), "secret");
  writeFileSync(secret, "of this test");
  const jwt = `jwt,sign-method=HS256,priv-key=${secret},ttl=${tokenTtlSec}s`;
  const flags = ["--unsafe-no-fsync", "--bcrypt-cost=4", `--auth-token=${jwt}`];
  return ProcessCluster.start({ members: 1, flags });
}

function startSlowLink(endpoint: string): Promise<DelayProxy> {
  const route = { forward: new Link(), back: new Link() };
  route.forward.bytesPerSec = 1_000 * bytesPerMs;
  route.back.bytesPerSec = 1_000 * bytesPerMs;
  const port = Number(endpoint.split(":")[1]);
  return DelayProxy.start({ listenPort: 0, port, delayMs: 0, route });
}

async function runBusyProgram(t: TestContext, dial: Dial): Promise<void> {
  await using member = await startMember();
  await using link = await startSlowLink(member.endpoint);
  using outsider = await WireOutsider.start(member.endpoint);
  const channel = new SocketChannel([`http://127.0.0.1:${link.port}`], dial, { limits });
  using client = new Client(asUser(channel, { user: "root", password: "root" }));

  const violations: string[] = [];
  const observer = new Observer(outsider.history, (message) => violations.push(message));
  outsider.history.onChange = (change) => observer.onChange(change);

  const random = new Prng(seed);
  const cell = new Int32Array(new SharedArrayBuffer(4));
  const program = new BusyProgram({
    client,
    observer,
    outsider,
    ttlSec,
    bytesPerMs,
    pauseMs: 200,
    sleep,
    block: (durationMs) => Atomics.wait(cell, 0, 0, durationMs),
    draw: (below) => random.integer(below),
  });

  const check = async (step: Promise<void>): Promise<void> => {
    await step;
    assert.deepEqual(violations.splice(0), []);
  };

  await check(program.start());
  for (const [name, load] of Object.entries(loads)) {
    await t.test(name, () => check(program.runRound(name, load)));
  }
  await check(program.finish());
}

describe(`a busy program keeps every promise (QUORLET_SEED=${seed})`, { concurrency: true }, () => {
  for (const [name, dial] of Object.entries(transports)) {
    test(`over ${name}`, (t) => runBusyProgram(t, dial));
  }
});
