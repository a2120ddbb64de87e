// Members in one thread, whose clients wait for one lock.
import assert from "node:assert/strict";
import { plainRange } from "../../../src/api/locks/queueCommands.ts";
import type { MemberId } from "../../../src/base/brand.ts";
import type { LocalOptions } from "../../support/localCluster.ts";
import { type CallState, LocalServer, message } from "../localServer.ts";

export const unlock = "/v3lockpb.Lock/Unlock";

/** Three members, and the leases 1 to 3. Each client is named after its lease. */
export class LockCluster extends LocalServer {
  readonly leader: MemberId;
  readonly follower: MemberId;
  readonly #path: string;

  constructor(path: string, options: LocalOptions = {}) {
    super(options, 3);
    this.#path = path;
    this.leader = this.cluster.leader().id;
    this.follower = this.cluster.ids.find((id) => id !== this.leader) ?? assert.fail();
    for (const id of [1, 2, 3]) {
      this.call("admin", "/etcdserverpb.Lease/LeaseGrant", message(100, id));
    }
    this.cluster.tick(1);
  }

  send(lease: number, at: MemberId): CallState {
    return this.call(`client ${lease}`, this.#path, message("job", lease), at);
  }

  async acquire(lease: number, at: MemberId): Promise<CallState> {
    const call = this.send(lease, at);
    await this.settle();
    return call;
  }

  async release(lease: number): Promise<void> {
    this.call(`client ${lease}`, unlock, message(`job/${lease}`));
    await this.settle();
  }

  rowOf(lease: number | bigint): Uint8Array | undefined {
    const range = { ...plainRange, key: Buffer.from(`job/${lease.toString(16)}`) };
    return this.cluster.leader().service.state.range(range).rows[0];
  }

  hasKey(lease: number | bigint): boolean {
    return this.rowOf(lease) !== undefined;
  }

  /** Sends a request through the follower, and loses the batch that it forwards. */
  lose(path: string, request: Buffer): CallState {
    this.cluster.cut.add(this.follower);
    const call = this.call("client 1", path, request, this.follower);
    this.cluster.settle();
    this.cluster.cut.clear();
    return call;
  }
}
