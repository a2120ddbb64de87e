// Finds endpoints through DNS: SRV records of _etcd-client-ssl._tcp and _etcd-client._tcp.
import type { SrvRecord } from "node:dns";
import { badArguments } from "../../admin/failure.ts";
import { errorMessage } from "../../base/builtins.ts";
import type { Globals } from "../globals.ts";

const services = [
  { service: "etcd-client-ssl", scheme: "https" },
  { service: "etcd-client", scheme: "http" },
] as const;

/** @throws {Failure} if there are no records. */
export async function discoverEndpoints(
  globals: Pick<Globals, "discovery-srv" | "discovery-srv-name" | "insecure-discovery">,
  resolve: (name: string) => Promise<readonly SrvRecord[]>,
): Promise<readonly string[]> {
  const domain = globals["discovery-srv"];
  const suffix = globals["discovery-srv-name"] && `-${globals["discovery-srv-name"]}`;

  const failures: string[] = [];
  const found: string[] = [];
  for (const { service, scheme } of services) {
    if (scheme === "http" && !globals["insecure-discovery"]) continue;
    const name = `_${service}${suffix}._tcp.${domain}`;
    try {
      for (const record of await resolve(name)) {
        found.push(`${scheme}://${record.name.replace(/\.$/, "")}:${record.port}`);
      }
    } catch (error) {
      failures.push(errorMessage(error));
    }
  }

  if (found.length > 0) return found;
  throw badArguments(`no SRV records found for ${domain}: ${failures.join("; ")}`);
}
