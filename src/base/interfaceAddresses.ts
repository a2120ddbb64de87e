// The addresses of this host's network interfaces.
import os, { type NetworkInterfaceInfo } from "node:os";
import { attempt } from "./attempt.ts";

/** @returns undefined if the system forbids the query, as a sandbox without netlink does. */
export const listInterfaceAddresses = (): readonly NetworkInterfaceInfo[] | undefined =>
  attempt(() => Object.values(os.networkInterfaces()).flatMap((addresses) => addresses ?? []));
