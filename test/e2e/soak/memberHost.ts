// One member of the soak's cluster, with its ports, its data directory and its memory limit.

import { join } from "node:path";
import { type ControlGroup, ownControlGroups } from "../../../bench/conditions/controlGroups.ts";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { MemberProcess } from "../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { type MetricValues, metricValues } from "../../../src/admin/metrics/metricValues.ts";
import type { MemoryLimit } from "./memoryLimit.ts";

const metricsTimeoutMs = 30_000;

export async function readMetrics(port: number): Promise<MetricValues> {
  const signal = AbortSignal.timeout(metricsTimeoutMs);
  return metricValues(await (await fetch(`http://127.0.0.1:${port}/metrics`, { signal })).text());
}

interface Ports {
  readonly client: number;
  readonly peer: number;
  readonly metrics: number;
}

export class MemberHost extends MemberProcess {
  readonly ports: Ports;
  /** Set if a control group enforces the limit. */
  readonly group: ControlGroup | undefined;
  /** Applies to the next start. */
  environment: Environment = {};
  /** The limit that its use is compared with. */
  memoryBytes: number;
  /** Whether it was started, and not stopped on purpose. */
  shouldRun = false;
  #command: readonly string[] = [];

  private constructor(name: string, folder: string, ports: Ports, limit: MemoryLimit | undefined) {
    super({ name, dataDir: join(folder, name) });
    this.ports = ports;
    this.memoryBytes = limit?.bytes ?? Infinity;
    this.group = limit?.isEnforced
      ? ownControlGroups().create({ memoryBytes: limit.bytes })
      : undefined;
    this.flags = [
      `--name=${name}`,
      `--data-dir=${this.dataDir}`,
      "--advertise=127.0.0.1",
      `--client-port=${ports.client}`,
      `--peer-port=${ports.peer}`,
      `--listen-metrics-urls=http://127.0.0.1:${ports.metrics}`,
      `--access-log=${this.dataDir}.access.log`,
      ...(limit?.isEnforced === false ? [`--memory-budget-bytes=${limit.bytes}`] : []),
    ];
  }

  static async create(
    name: string,
    folder: string,
    limit: MemoryLimit | undefined,
  ): Promise<MemberHost> {
    const [client = 0, peer = 0, metrics = 0] = await freePorts(3);
    return new MemberHost(name, folder, { client, peer, metrics }, limit);
  }

  get url(): string {
    return `https://127.0.0.1:${this.ports.client}`;
  }

  /** @param command `init` or `join` with its token. By default, that of the last start. */
  async start(command = this.#command): Promise<Child> {
    this.#command = command;
    // Node sizes its heap by the limit at its start, so the process enters the group before that.
    const enter = (file: string): string[] => ["sh", "-c", 'echo $$ >"$0" && exec "$@"', file];
    const variables = Object.entries(this.environment).map(([name, text]) => `${name}=${text}`);
    this.prefix = [...(this.group?.processFiles.flatMap(enter) ?? []), "env", ...variables];
    await this.run([...command, ...this.flags]);
    this.shouldRun = true;
    return this.child;
  }

  override stop(): Promise<void> {
    this.shouldRun = false;
    return super.stop();
  }

  /** @throws if the member has no such series. */
  async metric(series: string): Promise<number> {
    const value = (await readMetrics(this.ports.metrics)).get(series);
    if (value === undefined) throw new Error(`${this.name} has no metric ${series}`);
    return value;
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.shouldRun = false;
    await this.kill();
    this.group?.[Symbol.dispose]();
  }
}
