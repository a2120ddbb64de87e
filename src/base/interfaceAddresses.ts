// The addresses of this host's network interfaces.
import os, { type NetworkInterfaceInfo } from "node:os";

/** @returns undefined if the system forbids the query, as a sandbox without netlink does. */
export function listInterfaceAddresses(): readonly NetworkInterfaceInfo[] | undefined {
  try {
    return Object.values(os.networkInterfaces()).flatMap((addresses) => addresses ?? []);
  } catch {
    return undefined;
  }
}
