// Service discovery: services register their address while they run, and callers keep a current list.
import type { Client } from "../../../src/quorlet.ts";

/** Keeps an address announced until `signal` is aborted, through whatever happens to the cluster. */
export async function announce(
  client: Client,
  { service, address }: { readonly service: string; readonly address: string },
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const lease = await client.lease({ ttl: 10 });
    const options = { lease: lease.id, repeatable: true, retryForMs: 60_000 };
    await client.put(`services/${service}/${address}`, "", options);
    const over = AbortSignal.any([signal, lease.lost]);
    if (!over.aborted) await new Promise((resolve) => over.addEventListener("abort", resolve));
    if (signal.aborted) await lease.revoke();
  }
}

/** The addresses of a service: those of now, then all of them again whenever one comes or goes. */
export async function* addressesOf(
  client: Client,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<ReadonlySet<string>, void> {
  const prefix = `services/${service}/`;
  const addresses = new Set<string>();
  for await (const { isSnapshot, events } of client.follow({ prefix }, { signal })) {
    if (isSnapshot) addresses.clear();
    for (const { kind, pair } of events) {
      const address = pair.keyText().slice(prefix.length);
      if (kind === "put") addresses.add(address);
      else addresses.delete(address);
    }
    yield new Set(addresses);
  }
}
