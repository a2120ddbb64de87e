// Entry of a member thread. Passes control messages of the main thread to the host, which does
// everything else.
import { parentPort, workerData } from "node:worker_threads";
import { AssertionFailure } from "../src/base/assert.ts";
import { ThreadGate } from "../src/base/threadGate.ts";
import { setDefaultProxy } from "../src/protocol/net/proxyRules.ts";
import type { MemberThreadData, ToMember } from "../src/server/host/control.ts";
import { MemberHost } from "../src/server/host/memberHost.ts";

if (parentPort === null) throw new AssertionFailure("this file runs as a member thread");
const main = parentPort;
const data = workerData as MemberThreadData;
const gate = new ThreadGate(data.gate);
ThreadGate.current = gate;
process.on("exit", () => gate.end());
setDefaultProxy(data.settings.proxy);
const host = new MemberHost(data, {
  post: (message) => main.postMessage(message),
  exit: (code) => process.exit(code),
});
main.on("message", (message: ToMember) => host.onMessage(message));
process.on("uncaughtException", (error) => host.crash(error));
host.bind();
