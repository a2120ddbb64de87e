// Service discovery: services register their address while they run, and callers keep a current
// list.
import type { Client, LiveView, Registration } from "../../../src/quorlet.ts";

export const announce = (client: Client, service: string, address: string): Promise<Registration> =>
  client.register(`services/${service}/${address}`, "");

/** The keys of the view are the addresses. */
export const addressesOf = (client: Client, service: string): Promise<LiveView<string>> =>
  client.view(`services/${service}/`);
