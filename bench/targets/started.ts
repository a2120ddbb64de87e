// A cluster that the benchmark starts. Quorlet and etcd receive the same settings.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeCertificate } from "../../src/server/tls/selfSigned.ts";
import { Hardware } from "../conditions/hardware.ts";
import { keepEvicting } from "../conditions/pageCache.ts";
import { processProfiler, profilerAgent } from "../explain/processProfiler.ts";
import { attributeTo } from "../failedPoints.ts";
import { ProcessCluster } from "../harness/processCluster.ts";
import type { Program } from "../harness/programs.ts";
import { tempDir } from "../harness/tempDir.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { newScope, type Scope } from "../load/scope.ts";
import { findBlockDevice } from "../measure/disk.ts";
import { fetchPosition } from "../measure/position.ts";
import { readUsage } from "../measure/usage.ts";
import type { ClusterOptions } from "../options.ts";
import { enableAuth, logIn } from "./auth.ts";
import { fetchServerVersion, startedSetup } from "./setup.ts";
import type { Target } from "./target.ts";

/** Quorlet has no quota by default. This keeps etcd's from ending a run. */
const quotaFlags = ({ kind }: Program): readonly string[] =>
  kind === "etcd" ? [`--quota-backend-bytes=${8 * 2 ** 30}`] : [];

const forms = {
  port: "threads",
  "ws-threads": "threads with WebSockets",
  ws: "processes",
} as const;

export type StartedTarget = Target & { readonly cluster: ProcessCluster };

export async function startTarget(
  program: Program,
  options: ClusterOptions & { readonly serverFlags?: readonly string[] },
  scope: Scope = newScope(),
): Promise<StartedTarget> {
  const { members, transport, memory, dataDir, tls, serverFlags = [] } = options;
  const { flags, access } = tls ? tlsSettings() : { flags: [], access: {} };
  const allFlags = [...flags, ...serverFlags, ...quotaFlags(program)];
  if (memory) allFlags.push("--memory");
  const form = program.kind === "etcd" ? "processes" : forms[transport ?? "port"];
  if (form === "threads with WebSockets") allFlags.push("--transport=ws");
  const isProfiled = options.explain === true && program.kind === "quorlet";

  const hardware = new Hardware(program, options);
  let cluster: ProcessCluster | undefined;
  const close = async (): Promise<void> => {
    await cluster?.[Symbol.asyncDispose]();
    await hardware[Symbol.asyncDispose]();
  };

  try {
    const startMs = performance.now();
    const starting = ProcessCluster.start({
      program,
      members,
      parentDir: dataDir,
      threads: form !== "processes",
      flags: allFlags,
      ...(tls && { scheme: "https", peerScheme: "https" }),
      ...(isProfiled && { agent: profilerAgent }),
      ...hardware.clusterOptions,
    });
    cluster = await attributeTo(program.name, starting);
    const { name, endpoint, pids, folder } = cluster;
    const startup = { ms: performance.now() - startMs, ...readUsage(pids) };

    const endpoints = await leaderFirst(cluster.endpoints, access);
    const isEtcd = program.kind === "etcd";
    const version =
      (isEtcd ? undefined : await fetchServerVersion(endpoint, access)) ?? program.name;
    const credentials = options.auth ? await enableAuth(endpoint, access) : undefined;
    await hardware.onReady(cluster);

    return {
      name,
      cluster,
      endpoints,
      pids,
      startup,
      device: memory ? undefined : findBlockDevice(folder),
      setup: startedSetup(version, options, form),
      // Compaction requires the root role.
      scope: { ...scope, mayCompact: scope.mayCompact && !options.auth },
      access: () => logIn(endpoint, access, credentials),
      adminAccess: () => logIn(endpoint, access, credentials && { ...credentials, user: "root" }),
      ...(isProfiled && { profiler: processProfiler(cluster) }),
      ...(options.uncached && { evict: () => keepEvicting(folder, pids) }),
      ...(options.cpuLimit && { liftCpuLimit: () => hardware.liftCpuLimit() }),
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Connections are assigned in this order, so the leader's share is the same after any election. */
export async function leaderFirst(
  endpoints: readonly string[],
  access: Access,
): Promise<readonly string[]> {
  for (const [at, endpoint] of endpoints.entries()) {
    using connection = await GrpcConnection.open(endpoint, access);
    if ((await fetchPosition(connection)).leads) return [endpoint, ...endpoints.toSpliced(at, 1)];
  }
  return endpoints;
}

/** One self-signed certificate serves clients and authenticates peers. */
function tlsSettings(): { flags: readonly string[]; access: Access } {
  const { cert, key } = makeCertificate(["127.0.0.1"], Date.now());
  const folder = tempDir();
  const certFile = join(folder, "cert.pem");
  const keyFile = join(folder, "key.pem");
  writeFileSync(certFile, cert);
  writeFileSync(keyFile, key);

  return {
    flags: [
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
      `--peer-cert-file=${certFile}`,
      `--peer-key-file=${keyFile}`,
      `--peer-trusted-ca-file=${certFile}`,
      "--peer-client-cert-auth",
    ],
    access: { isSecure: true, tls: { ca: cert } },
  };
}
