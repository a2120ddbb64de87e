// The faults that `bench failover` injects into a cluster of three processes.
import type { PeerNetwork } from "../harness/peerNetwork.ts";
import type { ProcessCluster } from "../harness/processCluster.ts";
import type { SlowDisks } from "./slowDisk.ts";

interface FaultContext {
  readonly cluster: ProcessCluster;
  readonly network: PeerNetwork;
  readonly disks: SlowDisks;
  readonly leader: number;
  /** The member that the client uses, unless it has a gateway. */
  readonly follower: number;
  /** This signal aborts at the end of the observation. */
  readonly signal: AbortSignal;
}

export interface Fault {
  readonly description: string;
  readonly needs?: "network" | "disks";
  /** The client has only the address of a gateway, which initially leads it to this member. */
  readonly gatewayTo?: "leader" | "follower";
  readonly repetitions: number;
  readonly windowMs: number;
  /** The observation ends early once service has been interrupted and then normal for this long. */
  readonly stableMs: number;
  readonly valueBytes?: number;
  /** The member cannot serve, so a prompt error counts as recovery. */
  readonly expectsErrors?: true;
  inject(context: FaultContext): void;
}

const once = { repetitions: 1, stableMs: 2_500 };
const throughGateway = { repetitions: 3, windowMs: 8_000, stableMs: 500 };

function freeze({ cluster, signal }: FaultContext, at: number): void {
  const pid = cluster.pid(at);
  // The signal would otherwise go to the whole process group.
  if (pid === 0) throw new Error("the member to freeze is not running");

  process.kill(pid, "SIGSTOP");
  signal.addEventListener("abort", () => {
    if (cluster.pid(at) === pid) process.kill(pid, "SIGCONT");
  });
}

export const faults: ReadonlyMap<string, Fault> = new Map(
  Object.entries<Fault>({
    // This fault uses no proxy, which would accept connections for the dead process.
    "leader-killed": {
      description: "leader process killed",
      repetitions: 10,
      windowMs: 8_000,
      stableMs: 500,
      inject: ({ cluster, leader }) => void cluster.kill9(leader),
    },
    "leader-unreachable": {
      description: "leader silently unreachable",
      needs: "network",
      repetitions: 5,
      windowMs: 8_000,
      stableMs: 500,
      inject: ({ network, leader }) => network.partition(leader),
    },
    "large-packets": {
      description: "leader's large packets dropped",
      ...once,
      needs: "network",
      windowMs: 22_000,
      valueBytes: 4_000,
      inject({ network, cluster, leader }) {
        for (const to of cluster.all) network.link(leader, to).chunkBytesMax = 1_400;
      },
    },
    "flapping-link": {
      description: "leader's link down half the time",
      ...once,
      needs: "network",
      windowMs: 15_000,
      inject({ network, leader, signal }) {
        let isDown = false;
        const toggle = (): void => {
          isDown = !isDown;
          if (isDown) network.partition(leader);
          else network.heal();
        };

        const timer = setInterval(toggle, 500);
        signal.addEventListener("abort", () => clearInterval(timer));
        toggle();
      },
    },
    "partial-partition": {
      description: "follower partitioned from leader",
      ...once,
      needs: "network",
      windowMs: 8_000,
      inject: ({ network, leader, follower }) => network.partition(follower, [leader]),
    },
    "inbound-blocked": {
      description: "follower cannot be dialled",
      ...once,
      needs: "network",
      windowMs: 8_000,
      inject: ({ network, follower }) => network.blockInbound(follower),
    },
    "slow-leader-disk": {
      description: "leader's fsync takes 300 ms",
      ...once,
      needs: "disks",
      windowMs: 10_000,
      inject: ({ disks, leader }) => disks.setDelay(leader, 300),
    },
    "hung-follower-disk": {
      description: "follower's disk hangs",
      ...once,
      needs: "disks",
      windowMs: 8_000,
      expectsErrors: true,
      inject: ({ disks, follower }) => disks.setDelay(follower, 2 ** 30),
    },
    "gateway-leader-killed": {
      description: "one address: leader killed",
      ...throughGateway,
      gatewayTo: "leader",
      inject: ({ cluster, leader }) => void cluster.kill9(leader),
    },
    "gateway-leader-cut-off": {
      description: "one address: leader cut off",
      ...throughGateway,
      gatewayTo: "leader",
      needs: "network",
      inject: ({ network, leader }) => network.partition(leader),
    },
    "gateway-follower-cut-off": {
      description: "one address: follower cut off",
      ...throughGateway,
      gatewayTo: "follower",
      needs: "network",
      inject: ({ network, follower }) => network.partition(follower),
    },
    "gateway-leader-frozen": {
      description: "one address: leader frozen",
      ...throughGateway,
      gatewayTo: "leader",
      inject: (context) => freeze(context, context.leader),
    },
    "gateway-follower-frozen": {
      description: "one address: follower frozen",
      ...throughGateway,
      gatewayTo: "follower",
      inject: (context) => freeze(context, context.follower),
    },
  }),
);
