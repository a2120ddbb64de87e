// bench tunnel: what tunnels and the gateway cost, compared with direct TLS.
import {
  type AddExperiment,
  type Experiment,
  type ExperimentOptions,
  loadFigures,
  timed,
} from "../experiment/experiment.ts";
import { failedCount } from "../failures.ts";
import { quorlet } from "../harness/programs.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { inParallel } from "../load/requests.ts";
import { newScope } from "../load/scope.ts";
import { ownVersion } from "../measure/machine.ts";
import { readUsage } from "../measure/usage.ts";
import { count } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { startedSetup } from "../targets/setup.ts";
import type { Target } from "../targets/target.ts";
import { findCaddyVersion } from "./caddy.ts";
import { SecuredCluster, type Server } from "./securedCluster.ts";

interface Options extends ExperimentOptions {
  readonly idleConns: number;
}

/** A way from the clients to a cluster. */
interface Route {
  readonly name: string;
  readonly cluster: SecuredCluster;
  readonly gateway?: Server;
}

export function addTunnel(add: AddExperiment): void {
  add<Options>({
    name: "tunnel",
    description: "compare direct TLS, tunnels through Caddy, and the gateway",
    flags: [
      count("--members <n>", "members of each cluster", 3),
      count("--clients <n>", "concurrent puts", 64),
      count("--ms <n>", "milliseconds per measurement", 3_000),
      count("--rounds <n>", "measurements of each route", 3),
      count(
        "--idle-conns <n>",
        "idle connections for which the gateway's memory is measured",
        1_000,
      ),
    ],
    run: compareRoutes,
  });
}

async function compareRoutes(experiment: Experiment, options: Options): Promise<void> {
  if (findCaddyVersion() === undefined) {
    throw new Error("caddy was not found on the PATH; install it with apt or brew");
  }

  await using direct = new SecuredCluster();
  await using tunnelled = new SecuredCluster();
  await direct.start(options.members, { hasTunnels: false });
  await tunnelled.start(options.members, { hasTunnels: true });

  const startGateway = (cluster: SecuredCluster): Promise<Server> =>
    cluster.startGateway([`--endpoints=${cluster.endpoints.join()}`]);
  const routes: readonly Route[] = [
    { name: "direct TLS", cluster: direct },
    { name: "gateway", cluster: direct, gateway: await startGateway(direct) },
    { name: "tunnels", cluster: tunnelled },
    { name: "gateway and tunnels", cluster: tunnelled, gateway: await startGateway(tunnelled) },
  ];

  await measureRates(experiment, routes, options);
  for (const route of routes) await measureIdleGateway(experiment, route, options.idleConns);
}

/** @param routes begin with the one to which the others are compared. */
async function measureRates(
  experiment: Experiment,
  routes: readonly Route[],
  { members, clients, ms, rounds }: Options,
): Promise<void> {
  const measure = async (route: Route): Promise<BenchResult> => {
    // The gateway rotates, so every member has one connection on each route.
    const load = { clients, conns: Math.min(members, clients) };
    const run = await experiment.steady(buildTarget(route), load, ms);
    if (failedCount(run) > 0) throw new Error(`${route.name}: puts failed during the measurement`);
    return run;
  };

  // This round only warms up the processes.
  for (const route of routes) await measure(route);

  for (let round = 0; round < rounds; round++) {
    let directPerSec: number | undefined;
    for (const route of routes) {
      const run = await measure(route);
      directPerSec ??= run.perSec;
      experiment.report(route.name, run, {
        ...loadFigures(run),
        "share of the direct rate, %": (100 * run.perSec) / directPerSec,
      });
    }
  }
}

async function measureIdleGateway(
  experiment: Experiment,
  route: Route,
  total: number,
): Promise<void> {
  const { name, cluster, gateway } = route;
  if (gateway === undefined) return;

  const access = cluster.readAccess();
  const connections: GrpcConnection[] = [];
  const open = async (): Promise<void> => {
    connections.push(await GrpcConnection.open(gateway.endpoint, access));
  };

  try {
    const run = await timed(buildTarget(route), total, () => inParallel(total, 16, open));
    if (connections.some(({ isGone }) => isGone)) {
      throw new Error(`${name}: an idle connection was closed`);
    }

    experiment.report(`${name}, ${total} idle connections`, run, {
      "gateway's resident memory, MiB": readUsage([gateway.child.pid]).rssMiB || undefined,
    });
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Its CPU time includes that of the proxy and the gateway. */
function buildTarget({ cluster, gateway }: Route): Target {
  const { members, proxy } = cluster;
  const children = [...members.map(({ child }) => child), proxy, gateway?.child];
  const settings = { members: members.length, transport: "ws", tls: true } as const;

  return {
    name: quorlet.name,
    endpoints: gateway ? members.map(() => gateway.endpoint) : cluster.endpoints,
    pids: children.flatMap((child) => child?.pid ?? []),
    setup: startedSetup(ownVersion(), settings, "processes"),
    scope: newScope(),
    access: async () => cluster.readAccess(),
    [Symbol.asyncDispose]: async () => {},
  };
}
