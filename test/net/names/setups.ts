// Configurations in which an imitation of the system resolver tends to get another result.
import { type NameHost, type NameServer, type Response, ResponseFlags } from "./nameHost.ts";

export interface Setup extends NameHost {
  readonly name: string;
  /** The first address or the error code, where it does not depend on the C library. */
  readonly expected?: string;
}

const name = "db.example.test";
const right = "10.1.0.1";
const wrong = "10.2.0.1";
const unknown = { flags: ResponseFlags.noSuchName };
const podSearch = "search default.svc.cluster.local cluster.local node.test\noptions ndots:5";

function knows(records: Readonly<Record<string, string>>, delayMs = 0): NameServer {
  return (asked) => {
    const address = records[asked];
    return address === undefined ? { ...unknown, delayMs } : { addresses: [address], delayMs };
  };
}

const healthy = knows({ [name]: right });

function withNodeDomain(response: Response | undefined): NameServer {
  return (asked, family) => (asked.endsWith(".node.test") ? response : healthy(asked, family));
}

function withSlowNodeDomain(flags: number): Setup {
  return { name, servers: [withNodeDomain({ flags, delayMs: 1_200 })], resolvConf: podSearch };
}

const advertisers = Array.from({ length: 130_000 }, (_, i) => `0.0.0.0 tracker-${i}.test\n`);

export const setups: Readonly<Record<string, Setup>> = {
  "the first name server is slow, and the second knows another address": {
    name: "db",
    servers: [knows({ "db.internal.test": right }, 500), knows({ [name]: wrong })],
    resolvConf: "search internal.test example.test",
    expected: right,
  },
  "DNS comes before the hosts file": {
    name,
    servers: [healthy],
    hosts: `${wrong} ${name}`,
    services: "dns files",
    expected: right,
  },
  "another service comes before DNS, and the name ends with .local": {
    name: "db.local",
    servers: [knows({ "db.local": right })],
    services: "files other dns",
    expected: right,
  },
  "an action in nsswitch.conf ends the search before DNS": {
    name,
    servers: [knows({ [name]: wrong })],
    services: "files [NOTFOUND=return] dns",
    expected: "ENOTFOUND",
  },
  "the option no-tld-query is set": {
    name: "db",
    servers: [knows({ db: wrong })],
    resolvConf: "search example.test\noptions no-tld-query",
    expected: "ENOTFOUND",
  },
  "a search domain fails slowly": {
    ...withSlowNodeDomain(ResponseFlags.serverFailure),
    expected: right,
  },
  "a search domain refuses slowly": withSlowNodeDomain(ResponseFlags.refused),
  "a search domain truncates slowly": withSlowNodeDomain(ResponseFlags.truncated),
  "a search domain is silent, and the options timeout and attempts are set": {
    name,
    servers: [withNodeDomain(undefined)],
    resolvConf: `${podSearch} timeout:1 attempts:1`,
    expected: right,
  },
  "the host has only IPv6, whose record arrives late": {
    name,
    servers: [(_, family) => ({ addresses: [right, "fd00:1:0:0:0:0:0:1"], delayMs: 25 * family })],
    ownAddress: "fd00:1::9",
    expected: "fd00:1::1",
  },
  "queries for IPv6 are dropped, and the option no-aaaa is set": {
    name,
    servers: [(asked, family) => (family === 6 ? undefined : healthy(asked, family))],
    resolvConf: "options no-aaaa",
    expected: right,
  },
  "a headless service has several addresses": {
    name: "db.default.svc",
    servers: [
      (asked) =>
        asked === "db.default.svc.cluster.local" ? { addresses: [right, "10.1.0.2"] } : unknown,
    ],
    resolvConf: podSearch,
  },
  "the hosts file has 130,000 lines": {
    name,
    servers: [knows({ [name]: wrong })],
    hosts: `${advertisers.join("")}${right} ${name}`,
    expected: right,
  },
  "a variable replaces the search list": {
    name: "db",
    servers: [knows({ "db.internal.test": right, [name]: wrong })],
    resolvConf: "search example.test",
    variables: { LOCALDOMAIN: "internal.test" },
    expected: right,
  },
  "no name server responds": {
    name,
    servers: [() => undefined],
    resolvConf: "options timeout:1 attempts:1",
    expected: "EAI_AGAIN",
  },
};
