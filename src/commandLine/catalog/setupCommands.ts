// The commands that set up a cluster with its own certificate authorities, and their flags. To add
// one, add a row here and its handler in launch/setup/run.ts.

import { flag, repeatableList } from "../flags/serverFlag.ts";
import type { CommandTable, ServerRow } from "./commandRow.ts";
import { autojoinRecoveryFlags, recoveryFlags } from "./recoveryFlags.ts";

const directory = { "data-dir": flag("", "data directory of the member on this host") };

const proxy = { "http-proxy": flag("", "URL of an outgoing proxy, or env to use HTTPS_PROXY") };

/** The flags of `credentials` without a data directory. ETCDCTL_ variables can also set them. */
export const connectionFlags = {
  credentials: flag("", "connect with a directory from quorlet credentials, instead of --data-dir"),
  endpoints: flag("", "comma-separated member addresses, instead of --data-dir"),
  cacert: flag("", "with --endpoints: CA file for verifying the members"),
  cert: flag("", "with --endpoints: client certificate file"),
  key: flag("", "with --endpoints: private key file for --cert"),
  user: flag("", "with --endpoints: NAME or NAME:PASSWORD, instead of the certificate's user"),
  ...proxy,
};

const anyMember = { ...directory, ...connectionFlags };

const member = {
  "data-dir": flag("", "data directory; without it, init and join set up the systemd service"),
  advertise: flag("", "host name or IP address of this host (required)"),
  name: flag("", "name of the member; by default, the value of --advertise"),
  "client-port": flag(2379, "port for clients", [1, 65_535]),
  "peer-port": flag(2380, "port for other members", [1, 65_535]),
  "tls-san": repeatableList("additional host names and IP addresses for the member's certificates"),
  "cert-ttl": flag("2160h", "lifetime of the member's certificates, renewed after half of it"),
};

const ownHost = {
  ...member,
  advertise: flag("", "host name or IP address of this host (required without --tunnel)"),
  tunnel: flag("", "URL that an HTTP proxy forwards to the peer port, with WebSockets"),
};

export const setupCommands = {
  init: {
    summary: "Create a cluster with mutual TLS and run its first member",
    example: "init --data-dir /var/lib/quorlet --advertise host1",
    topic: "Start",
    baseFlags: "server",
    flags: {
      ...ownHost,
      "token-ttl": flag(
        "24h",
        "lifetime of the join token that the first start prints at a terminal, or with this flag; 0 for none",
      ),
      production: flag(false, "enable authentication, and set a retention and a storage quota"),
      ...recoveryFlags,
    },
  },
  join: {
    usage: "[TOKEN]",
    summary: "Join a cluster that init created and run a member",
    example: "join --token-file token --data-dir /var/lib/quorlet --advertise host2",
    topic: "Start",
    baseFlags: "server",
    flags: {
      ...ownHost,
      "token-file": flag("", "read TOKEN from this file; QUORLET_JOIN_TOKEN can also hold it"),
      replace: flag("", "name or ID of a lost member to remove"),
      server: repeatableList(
        "HOST:PORT of members' peer ports or their tunnels' URLs, instead of the addresses in the token; the member also tries them whenever a peer is unreachable",
      ),
      "join-timeout": flag("1m", "how long to retry while the cluster is unavailable"),
    },
  },
  autojoin: {
    summary: "Create, join or leave a cluster of numbered containers, and run a member",
    example: "autojoin --hosts m{} --advertise m1 --shared-dir /s --data-dir /data",
    topic: "Members",
    baseFlags: "server",
    flags: {
      ...member,
      hosts: flag("", "host name of every member, with {} for its number from 0 (required)"),
      statefulset: flag("", "Kubernetes StatefulSet whose replica count is the cluster's size"),
      "secret-file": flag("", "file with a secret that all members share"),
      "shared-dir": flag("", "without Kubernetes: a directory that all members mount"),
      size: flag(3, "number of members; required for member 0 with --shared-dir", [1, 64]),
      "coordination-port": flag(2382, "port for the other members' autojoin", [1, 65_535]),
      "move-from": flag("", "previous HOST or HOST:PORT of this member, with {} for its number"),
      production: flag(
        false,
        "on member 0: enable authentication, and set a retention and a quota",
      ),
      ...autojoinRecoveryFlags,
    },
  },
  leave: {
    summary: "Remove this host's member from its cluster",
    example: "leave",
    topic: "Members",
    flags: directory,
  },
  "token create": {
    summary: "Create a join token",
    example: "token create --ttl 1h",
    flags: { ...directory, ttl: flag("24h", "lifetime of the token") },
  },
  "token list": {
    summary: "List the join tokens",
    example: "token list",
    flags: directory,
  },
  "token revoke": {
    usage: "ID",
    summary: "Revoke a join token",
    example: "token revoke 1f0c9a7e52b4",
    flags: directory,
  },
  credentials: {
    usage: "NAME",
    summary: "Write a client certificate for a user",
    example: "credentials app --prefix /app/ --out app",
    topic: "Access",
    flags: {
      ...anyMember,
      out: flag("", "directory for ca.crt, client.crt and client.key (required)"),
      "out-endpoints": flag(
        "",
        "addresses to list in that directory, instead of the members' URLs",
      ),
      prefix: flag(
        "",
        "also create the user, with a role that can read and write these keys; needs authentication",
      ),
      ttl: flag("8760h", "lifetime of the certificate"),
      renewable: flag(true, "whether credentials renew can extend the access beyond --ttl"),
    },
  },
  "credentials env": {
    usage: "DIR",
    summary: "Print the ETCDCTL_ variables for a directory of credentials",
    example: "credentials env app",
    flags: {},
  },
  "credentials list": {
    summary: "List the client certificates",
    example: "credentials list",
    flags: anyMember,
  },
  "credentials renew": {
    usage: "DIR",
    summary: "Replace the client certificate in a directory with a new one",
    example: "credentials renew alice --daemon --exec 'systemctl reload app'",
    flags: {
      endpoints: flag("", "comma-separated member addresses"),
      daemon: flag(
        false,
        "keep running, and renew after two thirds of the lifetime or a CA rotation",
      ),
      exec: flag("", "shell command to run after each renewal"),
      ...proxy,
    },
  },
  "credentials revoke": {
    usage: "NAME|SERIAL",
    summary: "Revoke a user's certificates, or one certificate",
    example: "credentials revoke alice",
    flags: anyMember,
  },
  "ca rotate": {
    summary: "Start to replace the certificate authorities",
    example: "ca rotate",
    flags: {
      ...directory,
      overlap: flag("168h", "how long the old client CA stays valid; ca finish ends this early"),
      timeout: flag("30s", "how long to wait for all members; the rotation continues anyway"),
    },
  },
  "ca status": {
    summary: "Show the certificate authorities and the state of a rotation",
    example: "ca status",
    flags: directory,
  },
  "ca finish": {
    summary: "Stop accepting the certificates of the old client CA",
    example: "ca finish",
    flags: directory,
  },
  probe: {
    summary: "Check the health of this host's member, without credentials",
    example: "probe",
    topic: "Diagnosis",
    flags: directory,
  },
} satisfies CommandTable<ServerRow>;

export type SetupName = keyof typeof setupCommands;

export const isSetupName = (name: string): name is SetupName => Object.hasOwn(setupCommands, name);
