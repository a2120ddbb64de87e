// One cluster under one fault: prepare, observe, repair, and verify the acknowledged writes.
import { setTimeout as delay } from "node:timers/promises";
import { unreachable } from "../../src/base/assert.ts";
import { utf8Text } from "../../src/base/bytes.ts";
import { maxOf } from "../../src/base/collections/extremes.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { retry } from "../experiment/waiting.ts";
import { PeerNetwork } from "../harness/peerNetwork.ts";
import { ProcessCluster } from "../harness/processCluster.ts";
import type { Program } from "../harness/programs.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { callOnce, keysUnder, paths, putRequest, range, writer } from "../load/requests.ts";
import { fetchPosition } from "../measure/position.ts";
import {
  type Availability,
  computeAvailability,
  normalLatencyMsMax,
  type Probe,
} from "./availability.ts";
import type { Fault } from "./faults.ts";
import { GatewayClient } from "./gatewayClient.ts";
import { SlowDisks } from "./slowDisk.ts";

export const probeEveryMs = 20;
const healthyPuts = 25;
const whenHealthy = <Result>(attempt: () => Promise<Result>): Promise<Result> =>
  retry(attempt, { everyMs: 100, timeoutMs: 60_000 });

/** The indexes of two members. */
type Roles = Readonly<Record<"leader" | "follower", number>>;
type Observation = Availability & { readonly observedMs: number };

export class Experiment implements AsyncDisposable {
  readonly program: Program;
  readonly #fault: Fault;
  readonly #network = new PeerNetwork();
  readonly #disks = new SlowDisks();
  readonly #acknowledged: string[] = [];
  #started: ProcessCluster | undefined;
  #nextKey = 0;

  constructor(program: Program, fault: Fault) {
    this.program = program;
    this.#fault = fault;
  }

  /** @returns false if the fault cannot be injected into this program on this machine. */
  async start(diskLibrary: string | undefined): Promise<boolean> {
    const { program } = this;
    const { needs } = this.#fault;
    const executable = program.kind === "etcd" ? program.path : process.execPath;
    if (needs === "disks" && !(diskLibrary && this.#disks.supports(executable, diskLibrary))) {
      return false;
    }

    this.#started = await ProcessCluster.start({
      program,
      ...(needs === "network" && { peerProxy: this.#network.addProxy }),
      ...(needs === "disks" &&
        diskLibrary && { env: (at: number) => this.#disks.environment(at, diskLibrary) }),
    });
    await this.repair();
    return true;
  }

  /** Injects the fault while a client sends puts, without waiting for responses. */
  async observe(): Promise<Observation> {
    const cluster = this.#cluster;
    const { gatewayTo } = this.#fault;
    const roles = await whenHealthy(() => this.#roles());
    const { endpoint } = cluster.member(roles[gatewayTo ?? "follower"]);
    using direct = await GrpcConnection.open(endpoint);
    if (gatewayTo === undefined) return await this.#observe(roles, () => this.#put(direct));

    // Each trial has a new gateway, which remembers no earlier failure.
    await using client = await GatewayClient.start(this.program, cluster.endpoints);
    const { id } = await fetchPosition(direct);
    await whenHealthy(() => client.expectMember(id));
    return await this.#observe(roles, async () => this.#put(await client.connect()));
  }

  async #observe(roles: Roles, put: () => Promise<void>): Promise<Observation> {
    const fault = this.#fault;
    const cluster = this.#cluster;
    const end = new AbortController();
    const probes: Probe[] = [];
    const startMs = performance.now();
    const elapsedMs = () => performance.now() - startMs;
    fault.inject({
      ...roles,
      cluster,
      network: this.#network,
      disks: this.#disks,
      signal: end.signal,
    });

    for (;;) {
      const probe: Probe = { sentMs: elapsedMs(), respondedMs: undefined, succeeded: false };
      const respond = (succeeded: boolean) =>
        Object.assign(probe, { succeeded, respondedMs: elapsedMs() });
      probes.push(probe);
      put().then(
        () => respond(true),
        () => respond(false),
      );
      await delay(probeEveryMs);

      const observedMs = elapsedMs();
      const found = computeAvailability(probes, observedMs, fault);
      // A fault that has had no effect yet may still have one, unless the leader is dead.
      const isOver =
        found.recoveryMs !== null && (found.recoveryMs > normalLatencyMsMax || !fault.needs);
      // A recovery that began within the window gets the time to prove stable.
      const normalSinceMs = computeAvailability(probes, observedMs, {
        ...fault,
        stableMs: 0,
      }).recoveryMs;
      const isRecovering =
        found.recoveryMs === null && (normalSinceMs ?? observedMs) < fault.windowMs;
      if (isRecovering || (!isOver && observedMs < fault.windowMs)) continue;

      end.abort();
      return { ...found, observedMs: Math.min(observedMs, fault.windowMs) };
    }
  }

  /** Removes the fault and waits until all members serve. @returns the number of lost writes. */
  async repair(): Promise<number> {
    const cluster = this.#cluster;
    this.#network.heal();
    for (const at of cluster.all) this.#disks.setDelay(at, 0);
    for (const at of cluster.all) {
      if (cluster.pid(at) === 0) await cluster.run(at);
    }

    const expected = [...this.#acknowledged];
    const lost = await Promise.all(
      cluster.endpoints.map((endpoint) =>
        whenHealthy(async () => {
          using connection = await GrpcConnection.open(endpoint, { timeoutMs: 1_000 });
          for (let i = 0; i < healthyPuts; i++) {
            await Promise.all([this.#put(connection), delay(probeEveryMs)]);
          }

          const { kvs } = await range(connection, { ...keysUnder("probe/"), keysOnly: true });
          const stored = new Set(kvs.map(({ key }) => utf8Text(key)));
          return expected.filter((key) => !stored.has(key)).length;
        }),
      ),
    );
    return maxOf(lost);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#started?.[Symbol.asyncDispose]();
    await this.#network[Symbol.asyncDispose]();
  }

  get #cluster(): ProcessCluster {
    return this.#started ?? unreachable("the cluster was started");
  }

  /** Selects the follower with the higher ID, because IDs can decide which member dials. */
  async #roles(): Promise<Roles> {
    const members = await Promise.all(
      this.#cluster.endpoints.map(async (endpoint, at) => {
        using connection = await GrpcConnection.open(endpoint, { timeoutMs: 1_000 });
        return { at, ...(await fetchPosition(connection)) };
      }),
    );

    const [leader, ...rivals] = members.filter(({ leads }) => leads);
    const [follower] = members.filter(({ leads }) => !leads).sort((a, b) => (a.id > b.id ? -1 : 1));
    if (!leader || !follower || rivals.length > 0) throw new Error("there is no single leader");
    return { leader: leader.at, follower: follower.at };
  }

  async #put(connection: GrpcConnection): Promise<void> {
    const key = `probe/${this.#nextKey}`;
    this.#nextKey++;

    const request = putRequest(Buffer.from(key), Buffer.alloc(this.#fault.valueBytes ?? 16));
    await callOnce(connection, paths.put, encodePutRequest(writer, request));
    this.#acknowledged.push(key);
  }
}
