// Sends each request of methodCases.ts as each kind of caller, and each read to members without a
// quorum.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isWrite, methodProperties } from "../../src/protocol/methods.ts";
import { findMethod, type MessageDescriptor } from "../../src/protocol/proto/descriptors.ts";
import { turnsUntil } from "../support/turns.ts";
import { type Fields, methodCases, type Need } from "./methodCases.ts";
import { type CallerName, type RecordedCall, SecuredServer, users } from "./securedServer.ts";

const callers: readonly CallerName[] = ["anonymous", "invalidToken", ...users];
const allowed: Readonly<Record<Need, readonly CallerName[]>> = {
  nothing: callers,
  noInvalidToken: ["anonymous", ...users],
  user: users,
  read: ["reader", "keyOwner", "prefixOwner", "root"],
  write: ["writer", "keyOwner", "prefixOwner", "root"],
  readWrite: ["keyOwner", "prefixOwner", "root"],
  readAll: ["reader", "prefixOwner", "root"],
  writeAll: ["writer", "prefixOwner", "root"],
  readWriteAll: ["prefixOwner", "root"],
  beingTheReader: ["reader", "root"],
  root: ["root"],
};

const denials: Partial<Record<CallerName, RegExp>> = {
  anonymous: /user name is empty/,
  invalidToken: /invalid auth token/,
};

const cases = Object.entries(methodCases).flatMap(([path, rows]) =>
  rows.map(([need, fields, expected]) => {
    const title = `${path} ${JSON.stringify(fields)}`;
    return { path, need, fields, title, ...expected, result: expected?.error ?? /^ok$/ };
  }),
);

test("every method has a case, and every read states its consistency", () => {
  for (const [path, properties] of methodProperties) {
    const own = cases.filter((each) => each.path === path);
    assert.ok(own.length > 0, `${path} has no case`);

    // It reaches its quorum round only with a certificate.
    if (isWrite(properties) || path === "/quorlet.Credentials/List") continue;
    for (const { title, consistency } of own) assert.ok(consistency, title);
  }
});

test("every field of the protobuf requests occurs in a case", () => {
  const known = new Set<string>();
  const used = new Set<string>();
  const visit = (type: MessageDescriptor | undefined, fields: Fields): void => {
    for (const { name, message } of type?.fields ?? []) {
      known.add(`${type?.name}.${name}`);
      if (name in fields) used.add(`${type?.name}.${name}`);
      for (const inner of [fields[name] ?? []].flat()) visit(message, inner as Fields);
    }
  };

  for (const { path, fields } of cases) visit(findMethod(path)?.request, fields);

  // These concern only the watchers that the same stream was allowed to create.
  const exempt = ["cancel", "progress"].map((name) => `etcdserverpb.WatchRequest.${name}_request`);
  assert.deepEqual(
    [...known].filter((name) => !used.has(name)),
    exempt,
  );
});

/** Changes with everything that a request can write. */
function stateOf({ cluster }: SecuredServer): string {
  const { service } = cluster.leader();
  const { store } = cluster.leader().internals.applier;
  const { auth, config, leases } = service;
  const versions = [
    store.revision,
    store.compactedRevision,
    auth.revision,
    config.replicated.version,
  ];
  const members = service.members().map(({ peerUrls }) => peerUrls);
  return [versions, auth.isEnabled, leases.list(), service.alarms().length, members].join(" ");
}

function checkNothingLeaks(caller: CallerName, { received }: RecordedCall, title: string): void {
  if (!allowed.read.includes(caller)) assert.doesNotMatch(received, /secret|p\/key/, title);
  if (!allowed.readAll.includes(caller)) assert.doesNotMatch(received, /hidden|p\/e/, title);
}

// It is replaced whenever a request has changed it.
let shared = new SecuredServer();
const initial = stateOf(shared);

for (const path of methodProperties.keys()) {
  test(`${path} serves exactly the callers that have its permission`, async () => {
    for (const { need, fields, result, ...each } of cases.filter((one) => one.path === path)) {
      for (const caller of callers) {
        if (stateOf(shared) !== initial) shared = new SecuredServer();

        const call = shared.send(caller, path, fields);
        await shared.finish([call]);

        const title = `${caller} gets "${call.result}" for ${each.title}`;
        checkNothingLeaks(caller, call, title);
        if (allowed[need].includes(caller)) {
          assert.match(`${call.result}`, result, title);
        } else {
          assert.match(`${call.result}`, denials[caller] ?? /permission denied/, title);
          assert.equal(stateOf(shared), initial, title);
        }
      }
    }
  });
}

for (const role of ["leader", "follower"]) {
  test(`a partitioned ${role} serves local reads, and the others only after it has reconnected`, async (t) => {
    const server = new SecuredServer(3);
    const { cluster } = server;
    const at = cluster.ids.find((id) => cluster.member(id).service.status().role === role);
    cluster.cut.add(at ?? assert.fail(`there is no ${role}`));

    const reads = cases
      .filter(({ consistency }) => consistency !== undefined)
      .map((each) => ({ ...each, call: server.send("root", each.path, each.fields, at) }));
    t.after(() => reads.map(({ call }) => call.close()));
    cluster.tick(2);

    for (const { call, title } of reads.filter(({ consistency }) => consistency === "local")) {
      await turnsUntil(() => call.result !== undefined, `${title} is served`, 20_000);
    }
    const early = reads.filter((each) => each.consistency !== "local" && each.call.result);
    assert.deepEqual(
      early.map(({ title }) => title),
      [],
    );

    cluster.cut.clear();
    await server.finish(reads.map(({ call }) => call));
    for (const { call, result, title } of reads) assert.match(`${call.result}`, result, title);
  });
}
