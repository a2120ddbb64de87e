// Settings for finding the other members of a new cluster without --initial-cluster: through DNS,
// or a registry in another cluster.

import { ConfigError } from "../../base/configError.ts";
import type { RegistryAddress } from "../../cluster/registry.ts";
import type { SrvQuery } from "../../cluster/srvDiscovery.ts";
import type { ServeSettings } from "../settings/settings.ts";

export interface Discovery {
  readonly srv?: Omit<SrvQuery, "self">;
  readonly registry?: RegistryAddress;
}

/** @throws {ConfigError} with etcd's messages. */
export function readDiscovery(settings: ServeSettings): Discovery {
  const registry = readRegistry(settings);
  const domain = settings.text("discovery-srv");
  const ways = [settings.isChanged("initial-cluster"), registry !== undefined, domain !== ""];
  if (ways.filter(Boolean).length > 1) {
    throw new ConfigError(
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
    );
  }

  if (registry !== undefined) return { registry };
  if (domain === "") return {};
  return { srv: { domain, serviceName: settings.text("discovery-srv-name") } };
}

function readRegistry(settings: ServeSettings): RegistryAddress | undefined {
  const token = settings.text("discovery-token");
  const given = settings.text("discovery-endpoints");
  if (token === "" && given === "") return undefined;
  if (token === "" || given === "") {
    throw new ConfigError("both --discovery-token and --discovery-endpoints must be set");
  }

  const endpoints = given.split(",").map((text) => text.trim());
  if (endpoints.includes("")) {
    throw new ConfigError("--discovery-endpoints must not contain empty endpoints");
  }
  return { token, endpoints, tls: readTls(settings), credentials: readCredentials(settings) };
}

function readTls(settings: ServeSettings): RegistryAddress["tls"] {
  const caFile = settings.optional("discovery-cacert");
  const certFile = settings.optional("discovery-cert");
  const keyFile = settings.optional("discovery-key");
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new ConfigError("--discovery-cert and --discovery-key must be set together");
  }

  const isVerified = !settings.bool("discovery-insecure-skip-tls-verify");
  const isWanted = !settings.bool("discovery-insecure-transport") || !isVerified;
  if (caFile === undefined && certFile === undefined && !isWanted) return undefined;
  return { caFile, certFile, keyFile, isVerified };
}

/** The user flag may contain the password after a colon. */
function readCredentials(settings: ServeSettings): RegistryAddress["credentials"] {
  const given = settings.text("discovery-user");
  if (given === "") return undefined;
  const password = settings.text("discovery-password");
  if (password !== "") return { user: given, password };

  const colon = given.indexOf(":");
  if (colon < 0) throw new ConfigError("--discovery-password is required with --discovery-user");
  return { user: given.slice(0, colon), password: given.slice(colon + 1) };
}
