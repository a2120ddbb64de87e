// Two members in memory, within the present thread: a leader and a follower. They have no port, no
// file and no log, and share nothing with the real member but compiled code.

import { MessageChannel } from "node:worker_threads";
import { MemberId } from "../../../base/brand.ts";
import { ThreadGate } from "../../../base/threadGate.ts";
import type { FromMember } from "../control.ts";
import { MemberHost } from "../memberHost.ts";
import { serverSettings } from "../settings.ts";
import { ScratchCaller } from "./scratchCaller.ts";

/** As wide as real ids, since V8 compiles other code for narrow ones. */
const leaderId = MemberId(0xf000_0000_0000_0001n);
const followerId = MemberId(0x7000_0000_0000_0002n);
const ids = [leaderId, followerId];

export class ScratchCluster {
  readonly #hosts: readonly MemberHost[];
  /** One for each member. */
  readonly callers: readonly ScratchCaller[];

  /** @param onFault called if a member stops unexpectedly. */
  constructor(onFault: (reason: string) => void) {
    const post = (message: FromMember): void => {
      if (message.kind === "fault") onFault(message.message);
    };
    const leader = startMember(leaderId, post);
    const follower = startMember(followerId, post);
    const { port1, port2 } = new MessageChannel();
    leader.onMessage({ kind: "peer", peer: followerId, port: port1 });
    follower.onMessage({ kind: "peer", peer: leaderId, port: port2 });
    leader.onMessage({ kind: "campaign" });
    this.#hosts = [leader, follower];
    this.callers = this.#hosts.map((host) => {
      const caller = new ScratchCaller();
      host.acceptHttp2(caller.socket);
      return caller;
    });
  }

  get isOpen(): boolean {
    return this.callers.every(({ socket }) => !socket.destroyed);
  }

  close(): void {
    for (const { socket } of this.callers) socket.destroy();
    for (const host of this.#hosts) host.onMessage({ kind: "crash" });
  }
}

function startMember(id: MemberId, post: (message: FromMember) => void): MemberHost {
  const host = new MemberHost(
    {
      name: "scratch",
      id,
      clusterId: leaderId,
      listen: { host: "never bound", port: 0 },
      settings: serverSettings(),
      sharedFiles: new Map(),
      gate: new ThreadGate().cell,
    },
    { post, exit: () => {} },
  );
  host.onMessage({
    kind: "start",
    incarnation: 1,
    logId: 1,
    folders: undefined,
    mayCreate: true,
    clientUrls: [],
    members: ids.map((id) => ({ id, name: "", peerUrls: [], clientUrls: [], isLearner: false })),
    initialVoters: ids,
  });
  return host;
}
