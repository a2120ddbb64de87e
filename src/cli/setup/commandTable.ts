// The commands that set up a cluster with its own certificate authorities, and their flags.
import { flag, list, type ServerFlagTable } from "../flags/serverFlag.ts";

const directory = { "data-dir": flag("", "data directory of the member on this host (required)") };

const member = {
  "data-dir": flag("", "data directory; without it, init and join set up the systemd service"),
  advertise: flag("", "host name or IP address of this host (required)"),
  name: flag("", "name of the member; by default, the value of --advertise"),
  "client-port": flag(2379, "port for clients", [1, 65_535]),
  "peer-port": flag(2380, "port for other members", [1, 65_535]),
  "tls-san": list("", "additional host names and IP addresses for the member's certificates"),
  "cert-ttl": flag("2160h", "lifetime of the member's certificates, renewed after half of it"),
};

interface SetupCommand {
  readonly summary: string;
  readonly operands: string;
  readonly flags: ServerFlagTable;
}

export const setupCommands = {
  init: {
    summary: "Create a cluster with mutual TLS and run its first member",
    operands: "",
    flags: {
      ...member,
      "token-ttl": flag(
        "24h",
        "lifetime of the join token that the first start prints; 0 for none",
      ),
    },
  },
  join: {
    summary: "Join a cluster that init created and run a member",
    operands: "TOKEN",
    flags: {
      ...member,
      "token-file": flag("", "read TOKEN from this file; QUORLET_JOIN_TOKEN can also hold it"),
      replace: flag("", "name or ID of a lost member to remove"),
      server: list("", "HOST:PORT of members' peer ports, instead of the addresses in the token"),
      "join-timeout": flag("1m", "how long to retry while the cluster is unavailable"),
    },
  },
  autojoin: {
    summary: "Create, join or leave a cluster of numbered containers, and run a member",
    operands: "",
    flags: {
      ...member,
      hosts: flag("", "host name of every member, with {} for its number from 0 (required)"),
      statefulset: flag("", "Kubernetes StatefulSet whose replica count is the cluster's size"),
      "secret-file": flag("", "file with a secret that all members share"),
      "shared-dir": flag("", "without Kubernetes: a directory that all members mount"),
      size: flag(3, "number of members; required for member 0 with --shared-dir", [1, 64]),
      "coordination-port": flag(2382, "port for the other members' autojoin", [1, 65_535]),
    },
  },
  leave: { summary: "Remove this host's member from its cluster", operands: "", flags: directory },
  token: {
    summary: "Create, list or revoke join tokens",
    operands: "create|list|revoke ID",
    flags: { ...directory, ttl: flag("24h", "lifetime of a new token") },
  },
  credentials: {
    summary: "Write a client certificate, or list or revoke certificates",
    operands: "NAME|list|revoke NAME|revoke SERIAL",
    flags: {
      ...directory,
      out: flag("", "directory for ca.crt, client.crt and client.key (required with NAME)"),
      ttl: flag("8760h", "lifetime of the certificate"),
    },
  },
  ca: {
    summary: "Replace the cluster's certificate authorities without downtime",
    operands: "rotate|status|finish",
    flags: {
      ...directory,
      overlap: flag("168h", "how long the old client CA stays valid; ca finish ends this early"),
      timeout: flag("30s", "how long rotate waits for all members; the rotation continues anyway"),
    },
  },
  probe: {
    summary: "Check the health of this host's member, without credentials",
    operands: "",
    flags: { "data-dir": flag("", "data directory of the member on this host") },
  },
} satisfies Record<string, SetupCommand>;

export type SetupName = keyof typeof setupCommands;

export const isSetupName = (word: string | undefined): word is SetupName =>
  word !== undefined && Object.hasOwn(setupCommands, word);

/** These commands also accept the flags of the server. */
export const runsMember = (name: SetupName): boolean => ["init", "join", "autojoin"].includes(name);
