// One member in a process of its own, with one client port without TLS and one with it.
import { freePorts } from "../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { CertificateFolder } from "../certificates.ts";

export interface TestListener {
  readonly name: string;
  /** host:port. */
  readonly endpoint: string;
  readonly port: number;
  /** Undefined: without TLS. */
  readonly caFile: string | undefined;
}

export type BothListeners = ProcessCluster & { readonly listeners: readonly TestListener[] };

/** @param flags besides those for addresses and certificates. */
export async function startBothListeners(flags: readonly string[] = []): Promise<BothListeners> {
  const files = new CertificateFolder();
  const { cert, key } = files.issue("localhost");
  const [plain = 0, secure = 0] = await freePorts(2);
  const urls = `http://127.0.0.1:${plain},https://127.0.0.1:${secure}`;
  const addresses = [`--listen-client-urls=${urls}`, `--advertise-client-urls=${urls}`];
  const cluster = await ProcessCluster.start({
    members: 1,
    flags: [...addresses, `--cert-file=${cert}`, `--key-file=${key}`, ...flags],
  });
  const listeners = [
    { name: "plain", endpoint: `127.0.0.1:${plain}`, port: plain, caFile: undefined },
    { name: "TLS", endpoint: `127.0.0.1:${secure}`, port: secure, caFile: files.ca.cert },
  ];
  cluster.member(0).endpoint = `127.0.0.1:${plain}`;
  return Object.assign(cluster, { listeners });
}
