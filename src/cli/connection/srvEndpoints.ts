// Finds endpoints through DNS: SRV records of _etcd-client-ssl._tcp and _etcd-client._tcp.
import type { SrvRecord } from "node:dns";
import { badArguments } from "../../admin/failure.ts";
import { errorMessage } from "../../base/builtins.ts";
import type { Globals } from "../globals.ts";

const services = [
  { service: "etcd-client-ssl", scheme: "https" },
  { service: "etcd-client", scheme: "http" },
] as const;

export interface DiscoveredEndpoint {
  readonly url: string;
  readonly priority: number;
}

/** @throws {Failure} if there are no records. */
export async function discoverEndpoints(
  globals: Pick<Globals, "discovery-srv" | "discovery-srv-name" | "insecure-discovery">,
  resolve: (name: string) => Promise<readonly SrvRecord[]>,
): Promise<readonly DiscoveredEndpoint[]> {
  const domain = globals["discovery-srv"];
  const suffix = globals["discovery-srv-name"] && `-${globals["discovery-srv-name"]}`;

  // The queries run together, so that a silent domain costs its timeout only once.
  const allowed = services.filter(
    ({ scheme }) => scheme === "https" || globals["insecure-discovery"],
  );
  const lookups = allowed.map(async ({ service, scheme }) => {
    const records = await resolve(`_${service}${suffix}._tcp.${domain}`);
    return records.map(({ name, port, priority }) => ({
      url: `${scheme}://${name.replace(/\.$/, "")}:${port}`,
      priority,
    }));
  });

  const failures: string[] = [];
  const found: DiscoveredEndpoint[] = [];
  for (const outcome of await Promise.allSettled(lookups)) {
    if (outcome.status === "rejected") failures.push(errorMessage(outcome.reason));
    else found.push(...outcome.value);
  }

  if (found.length > 0) return found;
  throw badArguments(`no SRV records found for ${domain}: ${failures.join("; ")}`);
}
