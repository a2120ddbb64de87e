// The network lab: faults take effect, are directional, and are removed afterwards.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { suite, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { Lab, noLabReason } from "./lab.ts";

const waitMsMax = 30_000;
const port = 9_999;

/** Prints each message that it receives, and forwards it to the given address. */
const relayScript = `
const socket = require("node:dgram").createSocket("udp4");
socket.on("message", (text) => {
  console.log("heard " + text);
  const [to, ...rest] = String(text).split(" ");
  if (rest.length > 0) socket.send(rest.join(" "), ${port}, to);
});
socket.bind(${port}, () => console.log("listens"));
`;

suite("the network namespace lab", { skip: noLabReason() }, () => {
  test("a link can be partitioned in one direction, made lossy and healed", async () => {
    await using lab = await Lab.start(2);
    const socket = createSocket("udp4");
    const children = [1, 2].map((host) => {
      const [command = "", ...args] = lab.on(host, [process.execPath, "-e", relayScript]);
      return new Child({ command, args });
    });

    try {
      const listens = { pattern: /^listens$/, timeoutMs: waitMsMax };
      await Promise.all(children.map((child) => child.line(listens)));
      const [one, two] = children;
      assert.ok(one && two);
      const tell = createSender(socket, lab);

      await tell(1, `${lab.address(2)} hello`);
      await two.line({ pattern: /^heard hello$/, timeoutMs: waitMsMax });

      await lab.cut(1, 2);
      await tell(1, `${lab.address(2)} lost`);
      await one.line({ pattern: /lost$/, timeoutMs: waitMsMax });
      await tell(2, `${lab.address(1)} back`);
      await one.line({ pattern: /^heard back$/, timeoutMs: waitMsMax });

      await lab.heal();
      await tell(1, `${lab.address(2)} whole`);
      await two.line({ pattern: /^heard whole$/, timeoutMs: waitMsMax });
      assert.doesNotMatch(two.output, /heard lost/, "what came later is there, this is not");

      await lab.lose(1, 50);
      for (let i = 0; i < 200; i++) await tell(1, `${lab.address(2)} many`);
      // Host 1 must have forwarded every datagram before the loss ends.
      await tell(1, "forwarded");
      await one.line({ pattern: /^heard forwarded$/, timeoutMs: waitMsMax });
      await lab.heal();
      await tell(1, `${lab.address(2)} end`);
      await two.line({ pattern: /^heard end$/, timeoutMs: waitMsMax });

      const received = two.output.match(/many/g)?.length ?? 0;
      assert.ok(received > 50 && received < 150, `${received} of 200`);
    } finally {
      socket.close();
      await Promise.all(children.map((child) => child.kill9()));
    }
  });

  test("the lab removes its namespaces however it ends", async () => {
    const broken = async (): Promise<void> => {
      await using lab = await Lab.start(2);
      throw new Error(`in ${lab.address(1)}`);
    };

    await assert.rejects(broken());
    const text = ["netns", "link"].map((what) => execFileSync("ip", [what], { encoding: "utf8" }));
    assert.doesNotMatch(text.join("\n"), new RegExp(`\\bq${process.pid}(n|v|br)`));
  });
});

/** Says something to a host, from outside. */
function createSender(socket: Socket, lab: Lab): (host: number, text: string) => Promise<void> {
  return async (host, text) => {
    const sent = once(socket, "sent");
    socket.send(text, port, lab.address(host), (error) => socket.emit("sent", error));
    await sent;
  };
}
