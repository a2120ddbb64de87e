// Binds all addresses of a name, such as 127.0.0.1 and ::1 for localhost. Clients may use any.

import { lookup } from "node:dns/promises";
import { isIPv4 } from "node:net";
import { errorCode } from "../base/builtins.ts";
import { type Address, addressText } from "./address.ts";
import { BindError, binding } from "./bindError.ts";
import { prepareSocketPath } from "./unixSocket.ts";

/** Attempts to find a port that is free on every address of a name. */
const anyPortTriesMax = 20;

export interface Bound {
  readonly port: number;
  close(): Promise<void>;
}

/** @returns all addresses of a host, at least one. */
export type Resolve = (host: string) => Promise<readonly string[]>;

/**
 * Binds all addresses of `address` to the same port. Addresses that this machine does not have,
 * such as IPv6 if it is turned off, are skipped if there is another one.
 *
 * @param bind binds one address.
 * @throws {BindError} if one is in use, or none can be bound. Nothing stays bound then.
 */
export async function bindEvery<T extends Bound>(
  address: Address,
  bind: (at: Address) => Promise<T>,
  resolve: Resolve = lookUpAddresses,
): Promise<readonly T[]> {
  if (address.path !== undefined) {
    await binding(address, prepareSocketPath(address.path));
    return [await binding(address, bind(address))];
  }

  const hosts = await binding(address, resolve(address.host));
  for (let tries = 1; ; tries++) {
    try {
      return await bindAll({ address, hosts }, bind);
    } catch (error) {
      // The free port of the first address may be in use on another one: try again.
      const mayRetry = address.port === 0 && isAddressInUse(error) && tries < anyPortTriesMax;
      if (!mayRetry) throw error;
    }
  }
}

async function bindAll<T extends Bound>(
  { address, hosts }: { readonly address: Address; readonly hosts: readonly string[] },
  bind: (at: Address) => Promise<T>,
): Promise<readonly T[]> {
  const bound: T[] = [];
  let unavailableError: unknown;
  for (const host of hosts) {
    const at = { host, port: bound[0]?.port ?? address.port };
    try {
      bound.push(await binding(at, bind(at), givenName(address, host)));
    } catch (error) {
      if (isAddressUnavailable(error)) {
        unavailableError ??= error;
      } else {
        await Promise.all(bound.map((one) => one.close()));
        throw error;
      }
    }
  }

  if (bound.length === 0) throw unavailableError;
  return bound;
}

async function lookUpAddresses(host: string): Promise<readonly string[]> {
  if (isIPv4(host)) return [host];
  const found = await lookup(host, { all: true });
  // A hosts file may list the same address more than once.
  return [...new Set(found.map(({ address }) => address))];
}

/** The name that the user gave, if it is not the address itself. */
function givenName(address: Address, host: string): string | undefined {
  return address.host === host ? undefined : addressText(address);
}

const isAddressInUse = (error: unknown): boolean => codeOf(error) === "EADDRINUSE";

/** EINVAL is the error for a link-local address without its interface. */
const isAddressUnavailable = (error: unknown): boolean =>
  ["EADDRNOTAVAIL", "EAFNOSUPPORT", "EINVAL"].includes(String(codeOf(error)));

const codeOf = (error: unknown): unknown =>
  error instanceof BindError ? errorCode(error.cause) : undefined;
