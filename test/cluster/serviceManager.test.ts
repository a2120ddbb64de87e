// The notifications that systemd receives at startup and shutdown, and the program that sends them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import {
  extendEverySec,
  findServiceManager,
  type RunProgram,
  ServiceManager,
} from "../../src/cluster/serviceManager.ts";
import { serverEntry } from "../support/paths.ts";

const timeoutMs = 60_000;
/** Programs of a machine end within it. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A machine on which only these programs are installed. */
class Machine {
  readonly messages: string[] = [];
  readonly warnings: string[] = [];
  second: () => void = () => undefined;
  readonly manager: ServiceManager;

  constructor(installed: readonly string[], { failure }: { failure?: Error } = {}) {
    const run: RunProgram = async (program, args) => {
      if (!installed.includes(program)) return "missing";
      const facts = args.filter((arg) => /^[A-Z_]+=/.test(arg));
      this.messages.push(`${program}: ${facts.join(" ")}`);
      return failure;
    };
    this.manager = new ServiceManager({
      run,
      onWarning: (line) => this.warnings.push(line),
      eachSecond: (tick) => {
        this.second = tick;
        return () => {
          this.second = () => undefined;
        };
      },
    });
  }
}

test("a progressing startup extends the systemd timeout until ready, and shutdown is reported", async () => {
  const machine = new Machine(["systemd-notify", "perl"]);
  const { manager, messages } = machine;
  const pass = (seconds: number): void => {
    for (let i = 0; i < seconds; i++) machine.second();
  };

  pass(extendEverySec - 1);
  assert.deepEqual(messages, [], "most starts are over by then");

  manager.starting("m1 is loading its keys: 8,192 of 20,000 revisions, 40 %");
  await turn();
  pass(extendEverySec);
  manager.ready("serves");
  pass(extendEverySec);
  await manager.stopping();

  assert.deepEqual(messages, [
    "systemd-notify: EXTEND_TIMEOUT_USEC=60000000 STATUS=m1 is loading its keys: 8,192 of 20,000 revisions, 40 %",
    "systemd-notify: EXTEND_TIMEOUT_USEC=60000000",
    // Updates that arrive while a sender runs are sent together.
    "systemd-notify: READY=1 STATUS=stops STOPPING=1",
  ]);
  assert.deepEqual(machine.warnings, []);
});

test("a fallback program is used if systemd-notify is missing, and one warning is logged if none works", async () => {
  const container = new Machine(["perl"]);
  container.manager.ready("serves");
  await container.manager.stopping();
  assert.match(container.messages[0] ?? "", /^perl: READY=1/);
  assert.deepEqual(container.warnings, []);

  const bare = new Machine([]);
  bare.manager.ready("serves");
  await bare.manager.stopping();
  assert.deepEqual(bare.warnings, [
    "cannot notify systemd of readiness: neither systemd-notify nor perl is installed; use Type=exec",
  ]);

  const rejected = new Machine(["systemd-notify"], { failure: new Error("Connection refused") });
  rejected.manager.ready("serves");
  await rejected.manager.stopping();
  assert.deepEqual(rejected.warnings, ["cannot notify systemd of readiness: Connection refused"]);
});

test("a notification that was sent causes no warning, whichever user runs the process", async (t) => {
  if (process.getuid) t.mock.method(process as { getuid(): number }, "getuid", () => 65_534);
  const machine = new Machine(["systemd-notify"]);

  machine.manager.ready("serves");
  await machine.manager.stopping();

  assert.deepEqual(machine.warnings, []);
  assert.equal(findServiceManager({}, { onWarning: assert.fail }), undefined, "nobody listens");
});

const listenScript = `
use Socket;
$| = 1;
my $at = $ARGV[0];
$at =~ s/^@/\\0/;
socket(my $socket, PF_UNIX, SOCK_DGRAM, 0) or die $!;
bind($socket, pack_sockaddr_un($at)) or die $!;
print "listens\\n";
while (defined recv($socket, my $message, 4096, 0)) { print "$message\\n" }
`;

function hasPerl(): boolean {
  try {
    execFileSync("perl", ["-MSocket", "-e", "1"], { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

test("a member and a cluster send READY=1 once they serve, and STOPPING=1 at shutdown", {
  skip: (process.platform !== "linux" || !hasPerl()) && "no Linux with perl",
}, async () => {
  const folder = tempDir();
  const [client, peer] = await freePorts(2);
  const peerUrl = `http://127.0.0.1:${peer}`;
  const member = [
    "--data-dir",
    join(folder, "data"),
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--advertise-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
  ];
  const rows = [
    { socket: join(folder, "notify"), args: member },
    { socket: `@${folder}`, args: ["dev", "--memory", "--members", "1", "--client-ports", "0"] },
  ];

  for (const { socket, args } of rows) {
    const systemd = new Child({ command: "perl", args: ["-e", listenScript, socket] });
    await systemd.line({ pattern: /^listens$/, timeoutMs });
    const server = new Child({
      command: process.execPath,
      args: [serverEntry, ...args],
      env: { NOTIFY_SOCKET: socket },
    });

    try {
      await systemd.line({ pattern: /^READY=1$/, timeoutMs });
      await systemd.line({ pattern: /^STATUS=serving clients at /, timeoutMs });
      await server.line({ pattern: /^ready /, timeoutMs });
      await server.stop();
      await systemd.line({ pattern: /^STOPPING=1$/, timeoutMs });
    } finally {
      await Promise.all([server.kill9(), systemd.kill9()]);
    }
  }

  rmSync(folder, { recursive: true, force: true });
});
