// The files that configure name resolution, and the DNS queries that follow from them.
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import type { NameServer } from "../../../src/protocol/net/dnsExchange.ts";
import { queryAddresses, resolveSrv } from "../../../src/protocol/net/dnsQueries.ts";
import {
  addressesInHostsFile,
  searchNames,
  usesOnlyFilesAndDns,
} from "../../../src/protocol/net/nameFiles.ts";
import { runnable } from "../../support/paths.ts";

const fail = (code: string, name: string): Promise<never> =>
  Promise.reject(Object.assign(new Error(`${code} ${name}`), { code }));

test("the hosts file is read without regard to case, comments and invalid lines", () => {
  const hosts = "# 127.0.0.9 m1\r\n127.0.0.2\tM1.test M1 # m2\r\n::1 m1\nbad m1";

  assert.deepEqual(addressesInHostsFile("m1", hosts), ["127.0.0.2", "::1"]);
  assert.deepEqual(addressesInHostsFile("m2", hosts), []);
});

test("the search list follows resolv.conf, and defaults to the host's own domain", () => {
  assert.deepEqual(searchNames("m1", "domain x\nsearch a b.", "own.z"), ["m1.a", "m1.b", "m1"]);
  assert.deepEqual(searchNames("m1.q", "search a", "own"), ["m1.q", "m1.q.a"]);
  assert.deepEqual(searchNames("m1.q", "search a\noptions ndots:5", "own"), ["m1.q.a", "m1.q"]);
  assert.deepEqual(searchNames("m1.", "search a", "own"), ["m1."]);
  assert.deepEqual(searchNames("m1", "", "own.z"), ["m1.z", "m1"]);
  assert.deepEqual(searchNames("m1", "search .", "own.z"), ["m1"]);
  assert.deepEqual(searchNames("m1", `search ${"a".repeat(251)}`, "own"), ["m1"]);
});

test("a name service counts only for the names that it may know", () => {
  const desktop = "hosts: files mdns4_minimal [NOTFOUND=return] dns myhostname # comment";

  assert.equal(usesOnlyFilesAndDns("m1.test", "passwd: nis\nhosts:\tfiles dns\n", "own"), true);
  assert.equal(usesOnlyFilesAndDns("m1.test", desktop, "own"), true);
  for (const host of ["m1.local", "own", "m1.localhost", "_gateway"]) {
    assert.equal(usesOnlyFilesAndDns(host, desktop, "own"), false, host);
  }
  for (const text of ["", "hosts: files ldap dns", "hosts: files [NOTFOUND=return] dns"]) {
    assert.equal(usesOnlyFilesAndDns("m1.test", text, "own"), false, text);
  }
});

test("an SRV lookup uses the first name that has records, after any failure", async () => {
  const records = [{ name: "m1", port: 2379, priority: 0, weight: 0 }];
  const resolver = {
    resolveSrv: async (name: string) => (name === "s.b" ? records : fail("ETIMEOUT", name)),
  };

  assert.deepEqual(await resolveSrv("s", resolver, ["s.a", "s.b", "s"]), records);
  await assert.rejects(resolveSrv("s", resolver, ["s", "s.a"]), { message: "ETIMEOUT s" });
});

interface Question {
  readonly name: string;
  readonly type: number;
}

interface Response {
  readonly flags?: number;
  readonly records?: readonly Buffer[];
  readonly hasOtherId?: boolean;
}

const Type = { a: 1, cname: 5, aaaa: 28 } as const;
const Flags = { ok: 0x8180, truncated: 0x8380, serverFailure: 0x8182, noSuchName: 0x8183 } as const;

/** The record's name is a pointer to the question. */
const record = (type: number, data: readonly number[]): Buffer =>
  Buffer.of(0xc0, 12, 0, type, 0, 1, 0, 0, 0, 5, 0, data.length, ...data);
const ipv4Records = [record(Type.a, [127, 0, 0, 2])];

/** @param respond returns the messages to send, which may be none. */
async function startNameServer(
  t: TestContext,
  respond: (question: Question) => readonly Response[],
): Promise<NameServer> {
  const socket = createSocket("udp4", (query, from) => {
    const labels = query.toString("latin1", 13, query.length - 5);
    const question = {
      name: labels.replace(/\W/g, "."),
      type: query.readUInt16BE(query.length - 4),
    };

    for (const { flags = Flags.ok, records = [], hasOtherId } of respond(question)) {
      const message = Buffer.concat([query, ...records]);
      if (hasOtherId) message.writeUInt16BE(query.readUInt16BE(0) ^ 1, 0);
      message.writeUInt16BE(flags, 2);
      message.writeUInt16BE(records.length, 6);
      socket.send(message, from.port, from.address);
    }
  });
  t.after(() => socket.close());

  await once(socket.bind(0, "127.0.0.1"), "listening");
  return socket.address();
}

test("an address lookup follows the search list and aliases, and ignores other IDs", async (t) => {
  const alias = record(Type.cname, [1, 120, 0]);
  const ipv6 = record(Type.aaaa, [0xfd, ...new Array(14).fill(0), 2]);
  const server = await startNameServer(t, ({ name, type }) => {
    if (name !== "m1.b") return [{ flags: Flags.noSuchName }];
    const records = type === Type.aaaa ? [alias, ipv6] : [alias];
    return [{ hasOtherId: true, records: ipv4Records }, { records }];
  });

  const found = await queryAddresses("m1", [server], ["m1.a", "m1.b", "m1"]);

  assert.deepEqual(found, ["fd00::2"]);
});

test("silent and failing servers and dropped IPv6 queries are passed, also under fake timers", async (t) => {
  const servers = [
    await startNameServer(t, () => []),
    await startNameServer(t, () => [{ flags: Flags.serverFailure }]),
    await startNameServer(t, ({ type }) => (type === Type.a ? [{ records: ipv4Records }] : [])),
  ];
  t.mock.timers.enable({ apis: ["setTimeout"] });

  assert.deepEqual(await queryAddresses("m1", servers, ["m1"]), ["127.0.0.2"]);
});

test("a truncated or malformed response is an error, and ends the search", async (t) => {
  const responses: readonly Response[] = [
    { flags: Flags.truncated, records: ipv4Records },
    { records: [record(Type.a, [127, 0, 0])] },
    { records: [Buffer.of(40, 1, 2)] },
  ];

  for (const response of responses) {
    const server = await startNameServer(t, ({ name }) => [
      name === "m1" ? { records: ipv4Records } : response,
    ]);
    await assert.rejects(queryAddresses("m1", [server], ["m1.a", "m1"]), { code: "ESERVFAIL" });
  }
});

test("a query that gets no response does not keep the process alive", async (t) => {
  const server = await startNameServer(t, () => []);
  const module = runnable(new URL("../../../src/protocol/net/dnsQueries.ts", import.meta.url));
  // If the process were still running at the query's timeout, the rejection would fail it.
  const program = `
    const { queryAddresses } = await import(${JSON.stringify(module.href)});
    void queryAddresses("m1", [${JSON.stringify(server)}], ["m1"]);
  `;
  const loader = import.meta.url.endsWith(".ts") ? ["--import", "tsx"] : [];

  const child = new Child({
    command: process.execPath,
    args: [...loader, "--input-type=module", "-e", program],
  });

  assert.equal(await child.ended({ timeoutMs: 60_000 }), "ended with 0", child.output);
});
