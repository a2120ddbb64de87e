// Three member processes with mutual TLS for clients and peers, and with authentication enabled.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../bench/harness/programs.ts";
import { type Client, connect } from "../../../src/quorlet.ts";
import { CertificateFolder } from "../../support/certificates.ts";

export interface SecureCluster {
  readonly processes: ProcessCluster;
  /** Connects to one member. The user "app" has access to the prefix "app/". */
  connect(member: number, user: "root" | "app"): Client;
  /** Runs the command-line client, which uses gRPC, as root. */
  command(member: number, ...args: string[]): Promise<unknown>;
}

export async function startSecureCluster(): Promise<SecureCluster> {
  const certificates = new CertificateFolder();
  const ca = certificates.ca.cert;
  const { cert, key } = certificates.issue("soak");
  const tls = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
  const tlsFlags = [
    `cert-file=${cert}`,
    `key-file=${key}`,
    `trusted-ca-file=${ca}`,
    "client-cert-auth",
  ];
  const processes = await ProcessCluster.start({
    scheme: "https",
    peerScheme: "https",
    flags: [
      ...tlsFlags.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
      "--bcrypt-cost=4",
      // Tokens expire and the log is compacted many times during a run.
      "--auth-token-ttl=30",
      "--snapshot-count=1000",
      "--experimental-snapshot-catchup-entries=500",
    ],
  });
  const url = (member: number): string => `https://${processes.endpoints[member]}`;
  const clientFlags = [
    `--cacert=${ca}`,
    `--cert=${cert}`,
    `--key=${key}`,
    "--dial-timeout=30s",
    "--command-timeout=30s",
  ];
  const run = (member: number, args: readonly string[]): Promise<unknown> =>
    promisify(execFile)(process.execPath, [
      quorlet.path,
      ...args,
      ...clientFlags,
      `--endpoints=${url(member)}`,
    ]);
  for (const line of [
    "user add root:root",
    "user grant-role root root",
    "role add app",
    "role grant-permission app readwrite --prefix app/",
    "user add app:app",
    "user grant-role app app",
    "auth enable",
  ]) {
    await run(0, line.split(" "));
  }
  return {
    processes,
    connect: (member, user) => connect(url(member), { tls, user, password: user }),
    command: (member, ...args) => run(member, [...args, "--user=root:root"]),
  };
}
