// The flags of `gateway start`. Those before `credentials` are etcd's, with its defaults.
import { flag, list, repeatableList, type ServerFlagTable } from "../flags/serverFlag.ts";

/** With these flags of the client commands, the gateway connects to the members for --follow. */
export const observerFlags = {
  cacert: flag("", "with --follow: CA file for verifying the members"),
  cert: flag("", "with --follow: the gateway's own client certificate"),
  key: flag("", "with --follow: private key file for --cert"),
  user: flag("", "with --follow: NAME or NAME:PASSWORD of any user"),
  password: flag("", "with --follow: password for --user; default: ETCDCTL_PASSWORD"),
  "auth-jwt-token": flag("", "with --follow: JWT to use instead of a user"),
  "insecure-skip-tls-verify": flag(false, "with --follow: do not verify the members"),
  "insecure-transport": flag(true, "with --follow: observe HOST:PORT without TLS"),
} satisfies ServerFlagTable;

export const gatewayFlags = {
  endpoints: { ...repeatableList("member addresses or tunnel URLs"), fallback: "127.0.0.1:2379" },
  "listen-addr": flag("127.0.0.1:23790", "HOST:PORT on which to accept clients"),
  "retry-delay": flag("1m", "how long a failed endpoint is tried only after the others"),
  "discovery-srv": flag("", "domain whose SRV records list the endpoints"),
  "discovery-srv-name": flag("", "suffix of the service name in the SRV records"),
  "insecure-discovery": flag(false, "accept SRV endpoints without a certificate for the domain"),
  "trusted-ca-file": flag("", "CA file for verifying the endpoints of --discovery-srv"),
  credentials: flag(
    "",
    "take the endpoints from a directory of quorlet credentials, and print the variables for etcdctl",
  ),
  "http-proxy": flag("", "URL of an outgoing proxy, or env to use HTTPS_PROXY"),
  "listen-metrics-urls": list("", "http URLs on which to serve /metrics, /readyz and /livez"),
  follow: flag(false, "observe the members, and move clients away from one that cannot serve"),
  ...observerFlags,
} satisfies ServerFlagTable;
