// Errors fit a terminal, and stay unchanged where programs read them.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { fitToTerminal } from "../../../src/cli/io/terminalMessage.ts";
import { serverEntry } from "../../support/paths.ts";
import { hasTmux, noTmuxReason, Terminal } from "../../support/terminal.ts";

const skip = hasTmux() ? false : noTmuxReason;
const narrow = { isTTY: true, columns: 80 };
const refused =
  "Error: no response from 127.0.0.1:2379 within 5s: connection refused (ECONNREFUSED)";

test("a long message is broken between its clauses", () => {
  assert.equal(
    fitToTerminal(refused, narrow),
    "Error: no response from 127.0.0.1:2379 within 5s:\nconnection refused (ECONNREFUSED)",
  );
});

test("a long clause is broken between its words", () => {
  const usage = "Error: get command needs one argument as key and an optional argument as";

  assert.equal(fitToTerminal(`${usage} range_end`, narrow), `${usage}\nrange_end`);
});

test("a pipe and a wide terminal receive one line", () => {
  assert.equal(fitToTerminal(refused, {}), refused);
  assert.equal(fitToTerminal(refused, { isTTY: true, columns: 120 }), refused);
});

test("commands and indented lines stay whole", () => {
  const advice = `run quorlet snapshot save FILE --data-dir '/srv/one, two/${"x".repeat(40)}'`;
  const indented = `  ${refused}`;

  assert.equal(fitToTerminal(`no data is left: ${advice}`, narrow), `no data is left:\n${advice}`);
  assert.equal(fitToTerminal(indented, narrow), indented);
});

const longValue = "x".repeat(30);

for (const { line, isFitted } of [
  { line: "get", isFitted: true },
  { line: `dev --members ${longValue}`, isFitted: true },
  { line: "bench put --client 3", isFitted: true },
  { line: "ctl get", isFitted: false },
  { line: `serve --snapshot-count ${longValue}`, isFitted: false },
]) {
  const result = isFitted ? "fits 80 columns" : "keeps its line for etcd's scripts";

  test(`at a terminal, the error of quorlet ${line} ${result}`, { skip }, async () => {
    const command = [process.execPath, serverEntry, ...line.split(" ")];
    using terminal = new Terminal(command, { columns: 80 });

    await terminal.shows("ended: ");

    const fits = terminal.output.split("\r\n").every(({ length }) => length <= 80);
    assert.equal(fits, isFitted, terminal.output);
  });
}

test("at a terminal, a server's error for a port in use fits 80 columns", { skip }, async (t) => {
  const other = createServer().listen(0, "127.0.0.1");
  t.after(() => other.close());
  await once(other, "listening");
  const url = `http://127.0.0.1:${(other.address() as AddressInfo).port}`;
  const flags = [
    `--data-dir=${tempDir()}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    "--listen-peer-urls=http://127.0.0.1:0",
  ];

  using terminal = new Terminal([process.execPath, serverEntry, ...flags], { columns: 80 });
  await terminal.shows("ended: ");

  assert.match(terminal.output, /is in use by another process:\r\nstop that process/);
});
