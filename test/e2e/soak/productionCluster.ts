// The cluster of the production guide on loopback: two voters and an arbiter from `init` and
// `join`, with TLS, users, quotas, retention, an access log, an encrypted backup and a renewal
// daemon.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity } from "age-encryption";
import type { Child } from "../../../bench/harness/child.ts";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { MemberProcess } from "../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { removeDir, tempDir } from "../../../bench/harness/tempDir.ts";
import { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { callMethod, keysUnder } from "../../../bench/load/requests.ts";
import type { Fields } from "../../../src/protocol/proto/message.ts";
import { type Client, type ConnectOptions, connect } from "../../../src/quorlet.ts";
import { succeeds, timeoutMs } from "../../support/servers/setupHost.ts";
import { Cleanup } from "./cleanup.ts";
import { MemberHost, readMetrics } from "./memberHost.ts";
import type { MemoryLimit } from "./memoryLimit.ts";
import { poll } from "./waiting.ts";

/** Each has the prefix /NAME/. The ordinary clients are `app`, and `batch` has no quota. */
const teams = ["app", "team", "batch"] as const;
export type User = "root" | (typeof teams)[number];

const settings = {
  retention: "72h",
  "retention-min": "5m",
  "storage-quota": "2GiB",
} as const;
export const quotaPrefixes = ["/app/", "/team/"] as const;
export const quota = { bytes: "500MB", keys: 100_000 } as const;
/**
 * The daemon renews after two thirds of this, so it runs during most rows and survives 20 s without
 * service.
 */
const daemonCertificateTtl = "60s";
const readWrite = 2;
/** JSON requests cannot use the user of a certificate. */
export const jsonLogin = { name: "batch", password: "batch" } as const;

/** How a cluster differs from the standard one. */
export interface Layout {
  readonly flags?: readonly string[];
  /** Replaces the arbiter's memory limit. */
  readonly arbiterBytes?: number;
  /** Runs before the members start. @throws {Unavailable} */
  prepare?(cluster: ProductionCluster): Promise<void> | void;
}

export interface TlsFiles {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

export class ProductionCluster implements AsyncDisposable {
  readonly folder = tempDir();
  /** Runs when the cluster is disposed of, after its processes have ended. */
  readonly cleanup = new Cleanup();
  /** The preferred leader, the other voter with clients, and the arbiter. */
  members!: readonly [MemberHost, MemberHost, MemberHost];
  root!: Client;
  backup!: Child;
  renewalDaemon!: Child;
  #backupMetricsPort = 0;
  readonly #running = new Cleanup();

  private constructor() {}

  static async start(limit: MemoryLimit | undefined, layout: Layout): Promise<ProductionCluster> {
    const cluster = new ProductionCluster();
    try {
      await cluster.#startMembers(limit, layout);
      await cluster.#configure();
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** The members that clients are given. */
  get voters(): readonly MemberHost[] {
    return this.members.slice(0, 2);
  }

  get output(): string {
    const processes = {
      ...Object.fromEntries(this.members.map((one) => [one.name, one])),
      backup: this.backup,
      renewal: this.renewalDaemon,
    };
    return Object.entries(processes)
      .map(([name, { output }]) => `--- ${name}\n${output}`)
      .join("\n");
  }

  /** `daemon` is the directory that the renewal daemon keeps. */
  credentialsDir(name: User | "daemon"): string {
    return join(this.folder, "credentials", name);
  }

  tls(name: User | "daemon"): TlsFiles {
    const read = (file: string): Buffer => readFileSync(join(this.credentialsDir(name), file));
    return { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
  }

  connect(user: User, members = this.voters, options: ConnectOptions = {}): Client {
    return connect(
      members.map(({ url }) => url),
      { ...options, tls: this.tls(user) },
    );
  }

  grpc(user: User, { url }: MemberHost = this.members[0]): Promise<GrpcConnection> {
    return GrpcConnection.open(url, { tls: this.tls(user), dialTimeoutMs: timeoutMs });
  }

  /** Starts a subcommand, which is killed with the cluster. */
  command(args: readonly string[]): Child {
    return this.#running.use(new MemberProcess({ dataDir: this.folder })).launch(args);
  }

  /** The flags with which a subcommand connects as root from another host. */
  rootFlags(url: string): readonly string[] {
    const path = this.credentialsDir("root");
    return [
      `--endpoints=${url}`,
      `--cacert=${path}/ca.crt`,
      `--cert=${path}/client.crt`,
      `--key=${path}/client.key`,
    ];
  }

  /** The newest revision that the backup can restore. */
  async backedUpRevision(): Promise<number> {
    if (!this.backup.running) throw new Error(`the backup ${this.backup.ending}`);
    return (await readMetrics(this.#backupMetricsPort)).get("quorlet_backup_revision") ?? 0;
  }

  async backupGapCount(): Promise<number | undefined> {
    return (await readMetrics(this.#backupMetricsPort)).get("quorlet_backup_gaps_total");
  }

  /** Sets the settings and quotas of the guide. */
  async applyPolicies(): Promise<void> {
    for (const [name, value] of Object.entries(settings)) {
      await this.root.config.set(name as keyof typeof settings, value);
    }
    for (const prefix of quotaPrefixes) await this.root.quotas.set(prefix, quota);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running.run();
    await this.cleanup.run();
    removeDir(this.folder);
  }

  async #startMembers(limit: MemoryLimit | undefined, layout: Layout): Promise<void> {
    const create = async (name: string, bytes?: number): Promise<MemberHost> =>
      this.#running.use(
        await MemberHost.create(
          name,
          this.folder,
          limit && { ...limit, bytes: bytes ?? limit.bytes },
        ),
      );
    this.members = [
      await create("host1"),
      await create("host2"),
      await create("arbiter", layout.arbiterBytes),
    ];
    const [first, , arbiter] = this.members;
    for (const { flags } of this.members) flags.push(...(layout.flags ?? []));
    arbiter.flags.push("--arbiter");
    await layout.prepare?.(this);
    await formCluster(this.members, (host, command) => host.start(command));
    const issue = (
      user: User,
      name: User | "daemon" = user,
      ...flags: readonly string[]
    ): Promise<string> =>
      succeeds(
        this.command([
          "credentials",
          user,
          `--out=${this.credentialsDir(name)}`,
          `--data-dir=${first.dataDir}`,
          ...flags,
        ]),
      );
    // The directories list the members, so they are written after those have joined.
    await Promise.all([
      issue("root"),
      ...teams.map((user) => issue(user)),
      issue("app", "daemon", `--ttl=${daemonCertificateTtl}`),
    ]);
  }

  async #configure(): Promise<void> {
    using connection = await this.grpc("root");
    const auth = (method: string, fields: Fields = {}): Promise<unknown> =>
      callMethod(connection, `/etcdserverpb.Auth/${method}`, fields);
    for (const name of ["root", ...teams]) {
      await auth(
        "UserAdd",
        name === jsonLogin.name ? jsonLogin : { name, options: { no_password: true } },
      );
      if (name !== "root") {
        const { key, rangeEnd } = keysUnder(`/${name}/`);
        await auth("RoleAdd", { name });
        await auth("RoleGrantPermission", {
          name,
          perm: { permType: readWrite, key, range_end: rangeEnd },
        });
      }
      await auth("UserGrantRole", { user: name, role: name });
    }
    await auth("AuthEnable");
    this.root = this.connect("root");
    this.#running.defer(() => this.root.close());
    await this.applyPolicies();

    const keyFile = join(this.folder, "backup-key.txt");
    writeFileSync(keyFile, `${await generateIdentity()}\n`, { mode: 0o600 });
    [this.#backupMetricsPort = 0] = await freePorts(1);
    this.backup = this.command([
      ...["backup", "run", `--data-dir=${this.members[0].dataDir}`, `--to=${this.folder}/backup`],
      ...[`--key-file=${keyFile}`, "--include-cas", "--flush-interval=500ms"],
      `--listen-metrics-urls=http://127.0.0.1:${this.#backupMetricsPort}`,
    ]);
    this.renewalDaemon = this.command([
      "credentials",
      "renew",
      this.credentialsDir("daemon"),
      "--daemon",
    ]);
    const hasSnapshot = async (): Promise<boolean> =>
      (await this.backedUpRevision().catch(() => 0)) > 0;
    await poll(hasSnapshot, AbortSignal.timeout(timeoutMs)).catch((cause) => {
      throw new Error(`the backup did not start:\n${this.backup.output}`, { cause });
    });
  }
}
