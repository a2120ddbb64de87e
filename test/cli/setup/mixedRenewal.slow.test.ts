// Renewals and revocations beside a member of release 0.7.0, and after a rollback to it.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { serverEntry } from "../../support/paths.ts";
import { buildRelease } from "../../support/release.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";

const release = (await buildRelease("4eb22557")) ?? "";
const skip = release === "" && "the checkout lacks release 0.7.0 (commit 4eb22557)";

const hosts = [new SetupHost(), new SetupHost()] as const;
const [a, b] = hosts;
after(() => Promise.all(hosts.map((host) => host.kill())));

const ports = await freePorts(4);
const portOf = (host: SetupHost, at = 0): number => ports[2 * hosts.indexOf(host) + at] ?? 0;
const run = (host: SetupHost, entry: string, ...args: readonly string[]): Child =>
  host.spawn([process.execPath, entry, ...args, `--data-dir=${host.dataDir}`]);
const flagsOf = (host: SetupHost): readonly string[] => [
  "--advertise=127.0.0.1",
  `--client-port=${portOf(host)}`,
  `--peer-port=${portOf(host, 1)}`,
];

async function issue(name: string): Promise<string> {
  const out = tempDir();
  await succeeds(a.quorlet(["credentials", name, `--out=${out}`]));
  return out;
}

const renew = (host: SetupHost, directory: string, timeout = "60s"): Child =>
  host.spawn(
    [
      process.execPath,
      serverEntry,
      "credentials",
      "renew",
      directory,
      `--endpoints=https://127.0.0.1:${portOf(host)}`,
    ],
    { ETCDCTL_COMMAND_TIMEOUT: timeout },
  );

async function revoke(host: SetupHost, name: string): Promise<void> {
  const response = await new LocalMember(host.dataDir).request("credentials-revoke", {
    target: name,
  });
  assert.equal(response.hasMajority, true);
  assert.deepEqual(response.unreachable, []);
}

/** For each stored certificate of the name, whether it is revoked. */
const revokedStates = ({ dataDir }: SetupHost, user: string): readonly boolean[] =>
  new LocalMember(dataDir).pki
    .readTrust()
    .certificates.flatMap(({ name, revoked }) => (name === user ? [revoked] : []));

async function restart(entries: readonly string[]): Promise<void> {
  await Promise.all(hosts.map((host) => host.kill()));
  await Promise.all(hosts.map((host, at) => ready(run(host, entries[at] ?? ""))));
}

test("renewals and revocations hold through an upgrade, a crash and a rollback", {
  skip,
}, async () => {
  const token = printedToken(await ready(run(a, release, "init", ...flagsOf(a))));
  await ready(run(b, serverEntry, "join", token, ...flagsOf(b)));

  for (const [signer, revoker] of [
    [a, b],
    [b, a],
  ] as const) {
    const name = `client-${portOf(signer)}`;
    const directory = await issue(name);

    await succeeds(renew(signer, directory));
    assert.deepEqual(revokedStates(revoker, name), [false, false]);

    await revoke(revoker, name);
    assert.deepEqual(revokedStates(signer, name), [true, true]);
  }

  await restart([serverEntry, serverEntry]);
  const early = await issue("early");
  const late = await issue("late");
  await succeeds(renew(a, early));
  await revoke(b, "early");
  await succeeds(renew(a, late));

  // The last renewal is only in the journals.
  await restart([release, release]);
  await revoke(a, "late");
  for (const directory of [early, late]) {
    await fails(renew(b, directory, "2s"), /rejected the client certificate/);
  }

  await restart([serverEntry, release]);
  assert.deepEqual(revokedStates(a, "late"), [true, true]);
  await succeeds(a.quorlet(["ca", "rotate", "--overlap=1h", "--timeout=50s"]));
});
