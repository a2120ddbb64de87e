// Interactive use in a terminal: password prompts, transactions, watches and top.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { serverEntry } from "../support/paths.ts";
import { Server } from "../support/servers/server.ts";
import { hasTmux, noTmuxReason, Terminal } from "../support/terminal.ts";

const skip = hasTmux() ? false : noTmuxReason;
const started: { server?: Promise<ProcessCluster> } = {};

after(async () => {
  await (await started.server)?.stop();
});

async function terminal(...args: readonly string[]): Promise<Terminal> {
  started.server ??= Server.start({ members: 1 });
  const { endpoints } = await started.server;
  return new Terminal([process.execPath, serverEntry, "--endpoints", endpoints.join(), ...args]);
}

test("the password prompt asks twice and does not echo", { skip }, async () => {
  using adding = await terminal("user", "add", "alice");
  await adding.shows("Password of alice: ");
  adding.type("seecret\x7f\x7f\x7f\x7f\x7f\x7fecret\r");
  await adding.shows("Type password of alice again for confirmation: ");
  adding.type("secret\r");
  await adding.shows("User alice created");
  await adding.shows("ended: 0");
  assert.doesNotMatch(adding.output, /ecret/);

  using differing = await terminal("user", "passwd", "alice");
  await differing.shows("Password of alice: ");
  differing.type("one\r");
  await differing.shows("confirmation: ");
  differing.type("two\r");
  await differing.shows("given passwords are different");
  await differing.shows("ended: 128");
});

test("--user without a password prompts for it, and the prompt can be cancelled", {
  skip,
}, async () => {
  using reading = await terminal("--user", "alice", "get", "a");
  await reading.shows("Password: ");
  reading.type("secret\r");
  await reading.shows("ended: 0");
  assert.doesNotMatch(reading.output, /secret/);

  using leaving = await terminal("--user", "alice", "get", "a");
  await leaving.shows("Password: ");
  leaving.type("sec\x03");
  await leaving.shows("ended: 128");
});

test("an interactive transaction prompts for each section", { skip }, async () => {
  using txn = await terminal("txn", "-i");
  await txn.shows("compares:");

  txn.type('mod("k") = "0"\r\r');
  await txn.shows("success requests (get, put, del):");

  txn.type('put k "hello world"\r\r');
  await txn.shows("failure requests (get, put, del):");

  txn.type("\r");
  await txn.shows("SUCCESS");
  await txn.shows("ended: 0");
});

test("interactive mode starts new watches while others are running", { skip }, async () => {
  using watching = await terminal("watch", "-i");

  // As in etcd, a progress request gets no response while a watcher is reading history.
  watching.type("watch other\rprogress\r");
  await watching.shows("progress notify: ");

  watching.type("watch w --rev=1\r");
  using putting = await terminal("put", "w", "seen");
  await putting.shows("ended: 0");
  await watching.shows("PUT");
  await watching.shows("seen");

  watching.type("\x04");
  await watching.shows("ended: 3");
});

test("top shows the members until the user quits", { skip }, async () => {
  using top = await terminal("top", "--interval=100ms");
  await top.shows("ENDPOINT");
  await top.shows("leader");

  top.type("s");
  await top.shows("s sort (lag)");

  top.type("+");
  await top.shows("depth (3)");

  top.type("q");
  await top.shows("ended: 0");
});
