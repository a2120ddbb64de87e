// Calls the system resolver so that a name that hangs blocks no other lookup.
//
// A call of getaddrinfo cannot be cancelled, even by `process.exit`, and libuv runs only two at a
// time for all threads of a process. We make one at a time, which leaves the other to the
// application. A helper process takes the names that were slow, and all names while our call is.
import type { LookupAddress } from "node:dns";
import { canStartHelper, lookUpInHelper } from "./lookupHelper.ts";
import { openLookupSlot, takeLookupSlot } from "./lookupSlot.ts";

export type Addresses = readonly LookupAddress[];

export interface NameQuery {
  readonly host: string;
  readonly allFamilies: boolean;
  /** Whether the last call for the name was slow. */
  readonly mayHang: boolean;
}

/** @param onStart is called when the query has left the queue. */
export async function lookUpInSystem(query: NameQuery, onStart: () => void): Promise<Addresses> {
  // The module is loaded here, so that commands with an IP address start without it.
  const dns = process.getBuiltinModule("node:dns");
  const { host, allFamilies, mayHang } = query;
  const hints = allFamilies || process.platform === "win32" ? 0 : dns.ADDRCONFIG;
  const options = { all: true, hints } as const;

  const hasHelper = canStartHelper();
  const releaseSlot = hasHelper && !mayHang ? await takeLookupSlot() : undefined;
  onStart();

  if (hasHelper && releaseSlot === undefined) {
    const found = await lookUpInHelper(host, { ...options, order: dns.getDefaultResultOrder() });
    if (found !== undefined) return found;
  }

  try {
    return await dns.promises.lookup(host, options);
  } finally {
    releaseSlot?.();
  }
}

/** Makes the threads that this thread starts from now on take turns with it and with each other. */
export function shareLookupsWithThreads(): void {
  if (canStartHelper()) openLookupSlot();
}
