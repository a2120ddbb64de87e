// Tests of the loopback lab. A partition blocks one direction between two hosts only, and the
// blocked data arrives after healing, as with TCP.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { test } from "node:test";
import { noLoopbackReason } from "../../support/needs.ts";
import { LoopbackLab } from "./loopbackLab.ts";

const portOf = (url: string) => ({ host: new URL(url).hostname, port: Number(new URL(url).port) });

/** One end of a connection: what it heard so far, and when it has heard something. */
class End {
  readonly socket: Socket;
  received = "";

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding("utf8");
    socket.on("data", (text) => {
      this.received += text;
    });
  }

  async waitFor(text: string): Promise<void> {
    while (!this.received.includes(text)) await once(this.socket, "data");
  }
}

/** Connections to host 2, and both ends of each. */
class Calls implements AsyncDisposable {
  readonly lab: LoopbackLab;
  readonly #server: Server;
  readonly #sockets: Socket[] = [];

  private constructor(lab: LoopbackLab, server: Server) {
    this.lab = lab;
    this.#server = server;
  }

  static async start(): Promise<Calls> {
    const lab = await LoopbackLab.start(3);
    const server = createServer();
    const { host, port } = portOf(lab.peerListenUrl(2));
    server.listen(port, host);
    await once(server, "listening");
    return new Calls(lab, server);
  }

  /** Resolves when host 2 has identified the caller. */
  async from(host: number): Promise<{ readonly near: End; readonly far: End }> {
    const { lab } = this;
    const near = new End(connect(portOf(lab.peerUrl(2))));
    const taken = once(this.#server, "connection");
    near.socket.write(`GET / HTTP/1.1\r\nX-Quorlet-Peer-Url: ${lab.peerUrl(host)}\r\n\r\n`);
    const [socket] = (await taken) as [Socket];
    this.#sockets.push(near.socket, socket);
    const far = new End(socket);
    await far.waitFor(`${lab.peerUrl(host)}\r\n\r\n`);
    return { near, far };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
    await this.lab[Symbol.asyncDispose]();
  }
}

const skip = await noLoopbackReason();
const directions = [
  { name: "the data from a caller", from: 1, to: 2 },
  { name: "the data to a caller", from: 2, to: 1 },
];

for (const { name, from, to } of directions) {
  test(`the loopback lab partitions only ${name}, and heals`, { skip }, async () => {
    await using calls = await Calls.start();
    const one = await calls.from(1);
    const three = await calls.from(3);
    const [sender, observer] = from === 1 ? [one.near, one.far] : [one.far, one.near];
    const [another, anotherObserver] =
      from === 1 ? [three.near, three.far] : [three.far, three.near];

    await calls.lab.cut(from, to);
    sender.socket.write("lost");
    observer.socket.write("back");
    await sender.waitFor("back");
    // What were let through would have come with this one.
    another.socket.write("other");
    await anotherObserver.waitFor("other");
    assert.ok(!observer.received.includes("lost"), "what was said before the others is not heard");

    await calls.lab.heal();
    await observer.waitFor("lost");
  });
}

test("in the loopback lab, a new connection across a one-way partition sends but receives nothing", {
  skip,
}, async () => {
  await using calls = await Calls.start();
  const three = await calls.from(3);

  await calls.lab.cut(2, 1);
  const { near, far } = await calls.from(1);
  far.socket.write("welcome");
  three.far.socket.write("other");
  await three.near.waitFor("other");
  assert.equal(near.received, "");

  await calls.lab.heal();
  await near.waitFor("welcome");
});
