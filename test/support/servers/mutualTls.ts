// A cluster that requires client certificates and has the users root and alice, who may use app/.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import type { ClusterOptions } from "../../../src/cluster/clusterOptions.ts";
import { issueCertificate } from "../../../src/pki/issue.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";

const validMs = 86_400_000;

export interface MutualTlsCluster {
  readonly cluster: Cluster;
  /** The variables that `quorlet credentials` prints. */
  variablesOf(user: string): Record<`ETCDCTL_${"ENDPOINTS" | "CACERT" | "CERT" | "KEY"}`, string>;
}

export async function startMutualTls(options: ClusterOptions): Promise<MutualTlsCluster> {
  const folder = tempDir();
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const issuer = issueCertificate({ commonName: "CA", isCa: true, validMs });
  const trustedCaFile = write("ca.crt", issuer.cert);
  const issue = (commonName: string): { certFile: string; keyFile: string } => {
    const { cert, key } = issueCertificate({ commonName, hosts: ["127.0.0.1"], issuer, validMs });
    return { certFile: write(`${commonName}.crt`, cert), keyFile: write(`${commonName}.key`, key) };
  };
  const tls = { ...issue("server"), trustedCaFile, clientCertAuth: true };
  const cluster = await Cluster.start({ auth: { bcryptCost: 4 }, ...options, tls });
  const variablesOf: MutualTlsCluster["variablesOf"] = (user) => {
    const { certFile, keyFile } = issue(user);
    return {
      ETCDCTL_ENDPOINTS: cluster.endpoints.join(),
      ETCDCTL_CACERT: trustedCaFile,
      ETCDCTL_CERT: certFile,
      ETCDCTL_KEY: keyFile,
    };
  };
  const environment = variablesOf("root");
  for (const line of [
    "user add root:secret",
    "user grant-role root root",
    "role add app",
    "role grant-permission app readwrite --prefix app/",
    "user add alice --no-password",
    "user grant-role alice app",
    "auth enable",
  ]) {
    const { code, stderr } = await ownCtl({ tool: "quorlet", args: line.split(" "), environment });
    assert.equal(code, 0, stderr);
  }
  return { cluster, variablesOf };
}
