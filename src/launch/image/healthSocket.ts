// Provides the Unix socket on which the image's health check (.deploy/healthcheck) reads /health.
// The check thus needs neither the member's addresses, nor a client certificate, nor Node.
import { mkdtempSync, readlinkSync, rmSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { parseAddress } from "../../net/address.ts";
import type { ClientListeners } from "../../server/host/control.ts";

/**
 * The Host header of the check. No web page can have this name, so --host-whitelist may admit it.
 */
const checkHost = "health.invalid";

/** Adds a listener like those of --listen-metrics-urls, which the member's own thread serves. */
export function withHealthSocket(listeners: ClientListeners): ClientListeners {
  const path = newSocketPath();
  if (path === undefined) return listeners;
  const at = { host: "localhost", port: 0, path };
  const more = [...(listeners.more ?? []), { at, secure: false, serves: "metrics" } as const];
  return admittingCheck({ ...listeners, more });
}

export function admittingCheck<T extends Pick<ClientListeners, "hostWhitelist">>(options: T): T {
  if (!process.env.QUORLET_HEALTH_DIR || !options.hostWhitelist?.length) return options;
  return { ...options, hostWhitelist: [...options.hostWhitelist, checkHost] };
}

/** Forwards the check to a member of `quorlet dev`, which has no TLS. */
export function forwardHealthSocket(endpoint: string): void {
  const path = newSocketPath();
  const address = parseAddress(endpoint);
  if (path === undefined || address === undefined) return;
  createServer((check) => pipeline(check, connect(address), check, () => {}))
    .listen(path)
    .unref();
}

/** Serves the gateway's check. It always passes, since a restart would repair no member. */
export function serveHealthSocket(): void {
  const path = newSocketPath();
  if (path === undefined) return;
  createHttpServer((_, response) => response.end())
    .listen(path)
    .unref();
}

/**
 * Containers can share the directory, so the name includes the mount namespace. The time lets the
 * check find the container's first member.
 *
 * @returns undefined outside the image, or if the directory is not writable. The check then runs
 * `quorlet probe`.
 */
function newSocketPath(): string | undefined {
  const parent = process.env.QUORLET_HEALTH_DIR;
  if (!parent) return undefined;

  try {
    const namespace = readlinkSync("/proc/self/ns/mnt").replace(/\D/g, "");
    const directory = mkdtempSync(join(parent, `quorlet-${namespace}-${Date.now()}-`));
    process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
    return join(directory, "health");
  } catch {
    return undefined;
  }
}
