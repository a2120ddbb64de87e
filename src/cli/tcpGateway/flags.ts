// The flags of `gateway start`. All but the last two are etcd's, with its defaults.
import { flag, repeatableList, type ServerFlagTable } from "../flags/serverFlag.ts";

export const gatewayFlags: ServerFlagTable = {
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
};
