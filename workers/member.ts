// Entry of a member thread. Passes control messages of the main thread to the host, which does
// everything else. A thread without `workerData` belongs to a pool, and receives its members later.
import { parentPort, workerData } from "node:worker_threads";
import { AssertionFailure } from "../src/base/assert.ts";
import { ThreadGate } from "../src/base/threadGate.ts";
import { setDefaultProxy } from "../src/net/proxyRules.ts";
import type { MemberThreadData, ToMember } from "../src/server/host/control.ts";
import { type HostThread, MemberHost } from "../src/server/host/memberHost.ts";
import { ReusableThread } from "../src/server/host/reusableThread.ts";

if (parentPort === null) throw new AssertionFailure("this file runs as a member thread");
// A small buffer keeps its whole pool alive, and the budget counts only its length. That concerns
// the rows of a store in memory above all. The setting applies only to this thread.
Buffer.poolSize = 8_192;

const main = parentPort;
const thread = {
  post: (message: unknown) => main.postMessage(message),
  exit: (code: number) => process.exit(code),
};
process.on("exit", () => ThreadGate.current?.end());

const receiver = workerData
  ? startHost(workerData, thread)
  : new ReusableThread({ ...thread, startHost });
main.on("message", (message: ToMember) => receiver.onMessage(message));
process.on("uncaughtException", (error) => receiver.crash(error));

function startHost(data: MemberThreadData, hostThread: HostThread): MemberHost {
  ThreadGate.current = new ThreadGate(data.gate);
  setDefaultProxy(data.settings.proxy);

  const host = new MemberHost(data, hostThread);
  host.bind();
  return host;
}
