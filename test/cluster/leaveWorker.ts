// A member thread that crashes and cannot close its peer listener.
import { workerData } from "node:worker_threads";
import type { MemberThreadData } from "../../src/server/host/control.ts";
import { MemberHost } from "../../src/server/host/memberHost.ts";
import { PeerNetwork } from "../../src/server/host/peerNetwork.ts";

PeerNetwork.prototype.close = () => {
  throw new Error("this door does not close");
};
new MemberHost(workerData as MemberThreadData, {
  post: () => {},
  exit: (code) => process.exit(code),
}).crash(new Error("whatever"));
