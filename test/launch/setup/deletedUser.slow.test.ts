// In a cluster of `init`, a deleted user's certificates stay rejected, whatever happens to the name.
// The tests build on each other.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";
import { connect } from "node:tls";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { CredentialFiles } from "../../../src/setup/credentialFiles.ts";
import { ownCtl, runPrinted } from "../../cli/testEnvironment.ts";
import { serverEntry } from "../../support/paths.ts";
import { fails, ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

const ports = await freePorts(6);
const [a, b, c] = [0, 1, 2].map((at) => {
  const [port = 0, peerPort] = ports.slice(2 * at);
  const flags = `--name=m${at} --advertise=127.0.0.1 --client-port=${port} --peer-port=${peerPort}`;
  return { host: new SetupHost(), port, flags: flags.split(" ") };
});
assert.ok(a && b && c);
after(() => Promise.all([a, b, c].map(({ host }) => host.kill())));

await formCluster([a, b, c], ({ host, flags }, command) => host.quorlet([...command, ...flags]), [
  "--production",
]);

const asRoot = (line: string, { host } = a): Promise<string> =>
  runPrinted(`quorlet ${line} --data-dir ${host.dataDir} --command-timeout 60s`);

const issue = async (name: string): Promise<CredentialFiles> => {
  const files = new CredentialFiles(tempDir());
  await succeeds(a.host.quorlet(["credentials", name, `--prefix=/${name}/`, "--out", files.path]));
  return files;
};

/** A member closes the connection of a revoked certificate without a response. */
async function isAdmitted(files: CredentialFiles, { port }: { port: number }): Promise<boolean> {
  const socket = connect({ host: "127.0.0.1", port, ...files.read() });
  await once(socket, "secureConnect");
  socket.write("GET /version HTTP/1.1\r\nHost: member\r\n\r\n");

  const hasResponse = await new Promise<boolean>((resolve) => {
    socket.on("data", () => resolve(true));
    socket.on("error", () => resolve(false));
    socket.on("close", () => resolve(false));
  });
  socket.destroy();
  return hasResponse;
}

test("the next user of the name gets a working certificate, and the former one stays revoked", async () => {
  const former = await issue("alex");
  assert.equal(await isAdmitted(former, c), true);

  await asRoot("user delete alex", b);
  const current = await issue("alex");

  for (const member of [a, b, c]) {
    assert.equal(await isAdmitted(former, member), false);
    assert.equal(await isAdmitted(current, member), true);
  }
  const list = await succeeds(a.host.quorlet(["credentials", "list"]));
  assert.match(list, /alex +revoked.*\n.*alex +valid/);
});

test("an administrator can delete their own user, which spares the certificates that they issued", async () => {
  const admin = await issue("admin");
  await asRoot("user grant-role admin root");
  const app = new CredentialFiles(tempDir());
  const remotely = ["credentials", "app", "--prefix=/app/", `--credentials=${admin.path}`];
  await succeeds(a.host.spawn([process.execPath, serverEntry, ...remotely, "--out", app.path]));

  const endpoint = `--endpoints=https://127.0.0.1:${a.port}`;
  const args = ["user", "delete", "admin", `--credentials=${admin.path}`, endpoint];
  const { stdout, stderr } = await ownCtl({
    tool: "quorlet",
    args: [...args, "--command-timeout=60s"],
  });

  assert.equal(stdout, "User admin deleted\n", stderr);
  assert.equal(await isAdmitted(admin, a), false);
  assert.equal(await isAdmitted(app, a), true);
});

test("the revocation survives a crash of all members, and reaches one that was down", async () => {
  const former = await issue("kim");
  await c.host.kill();
  await asRoot("user delete kim");
  await Promise.all([a.host.kill(), b.host.kill()]);

  await Promise.all([b, c].map(({ host }) => ready(host.quorlet([]))));
  await retryTransient(() => asRoot("user list", b), "a quorum");
  await asRoot("user add kim --no-password", b);
  await asRoot("user get kim", c);

  for (const member of [b, c]) assert.equal(await isAdmitted(former, member), false);
});

test("ca rotate fails at a member that cannot know whether the last rotation has ended", async () => {
  await ready(a.host.quorlet([]));
  await retryTransient(() => asRoot("user list"), "a quorum");
  await succeeds(a.host.quorlet(["ca", "rotate"]));
  assert.match(await succeeds(a.host.quorlet(["ca", "rotate"])), /No new rotation was started/);

  await Promise.all([b.host.kill(), c.host.kill()]);
  for (const command of ["rotate", "finish"]) {
    await fails(a.host.quorlet(["ca", command]), /majority|leader|timed out/);
  }
});
