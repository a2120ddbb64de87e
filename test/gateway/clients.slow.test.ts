// etcd's own clients reach a cluster behind Caddy through the gateway, while a member is killed.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child, type Environment } from "../../bench/harness/child.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { findCaddyVersion } from "../../bench/tunnel/caddy.ts";
import { SecuredCluster } from "../../bench/tunnel/securedCluster.ts";
import { findEtcdctls, noEtcdctlReason } from "../support/clients/etcdctl.ts";
import { goClient, noGo } from "../support/clients/goClient.ts";
import { findPython, noPythonReason } from "../support/clients/pythonEtcd3.ts";
import { exportedVariables, succeeds, timeoutMs } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";

const [binary] = findEtcdctls();
const python = findPython();
const skip =
  (findCaddyVersion() === undefined && "no caddy on the path") ||
  (binary === undefined && noEtcdctlReason) ||
  (python === undefined && noPythonReason) ||
  noGo;

/**
 * Does the same as `failover` of the Go client. This client leaves it to its user to watch again.
 */
const pythonScript = `
import etcd3, queue, sys, time
port, folder = sys.argv[1:]
client = etcd3.client("127.0.0.1", port, timeout=30, ca_cert=folder + "/ca.crt",
    cert_cert=folder + "/client.crt", cert_key=folder + "/client.key")
lock = client.lock("python-lock", ttl=600)
assert lock.acquire()
responses = queue.Queue()
client.add_watch_callback("signal", responses.put)
print("waiting")

assert isinstance(responses.get(), Exception), "the watch was on the killed member"
for attempt in range(100):
    try:
        event = client.watch_once("signal", timeout=30, start_revision=1)
        break
    except Exception:
        time.sleep(0.1)
print("event", event.value.decode())
lock.refresh()
print("owner", str(lock.is_acquired()).lower())
assert lock.release()
with open(folder + "/python.db", "wb") as file:
    client.snapshot(file)
`;

test("etcdctl and the Go and Python clients keep a watch and a lock, and save a snapshot", {
  skip,
}, async (t) => {
  await using cluster = new SecuredCluster();
  await cluster.start(3, { hasTunnels: true });
  const { credentials } = cluster;
  const spawn = (command: string, args: readonly string[], env: Environment = {}): Child => {
    const child = new Child({ command, args, env });
    t.after(() => child.kill9());
    return child;
  };

  const shared = await cluster.startGateway([`--credentials=${credentials}`]);
  await shared.child.line({ pattern: /ETCDCTL_KEY/, timeoutMs });
  const variables = exportedVariables(shared.child.output);
  assert.equal(variables.ETCDCTL_ENDPOINTS, shared.endpoint);
  const etcdctl = (args: readonly string[], env: Environment = {}): Child =>
    spawn(`${binary?.path}`, args, { ...variables, ETCDCTL_DIAL_TIMEOUT: "1m", ...env });
  await succeeds(etcdctl(["put", "large", "v".repeat(100_000), "--command-timeout=1m"]));

  const noCertificate = { ETCDCTL_CERT: undefined, ETCDCTL_KEY: undefined };
  const anonymous = etcdctl(["get", "large", "--command-timeout=1s"], noCertificate);
  assert.equal(await anonymous.ended({ timeoutMs }), "ended with 1");

  // The clients can only reach the first member, because the second endpoint opens later.
  const followerAddress = `127.0.0.1:${(await freePorts(1))[0]}`;
  const { endpoint } = await cluster.startGateway([
    `--endpoints=${cluster.endpoints[0]},${followerAddress}`,
  ]);
  const watcher = etcdctl(["watch", "large", "z", "--rev=1"], { ETCDCTL_ENDPOINTS: endpoint });
  await watcher.line({ pattern: /^large$/, timeoutMs });
  const holder = etcdctl(["lock", "ctl-lock", "--ttl=600"], { ETCDCTL_ENDPOINTS: endpoint });
  await holder.line({ pattern: /^ctl-lock\//, timeoutMs });
  const programs = [
    spawn(await goClient(tempDir()), ["failover", endpoint, credentials]),
    spawn(`${python}`, ["-uc", pythonScript, new URL(endpoint).port, credentials]),
  ];
  for (const program of programs) await program.line({ pattern: /^waiting$/, timeoutMs });

  // This gateway is given only the member that will be killed, and learns the others' tunnels.
  const follower = await cluster.startGateway([
    "--follow",
    `--listen-addr=${followerAddress}`,
    `--credentials=${credentials}`,
    `--endpoints=${cluster.endpoints[0]}`,
  ]);
  await retryTransient(() => {
    const learned = new Set(follower.child.output.match(/using endpoint tunnel\+\S+/g));
    assert.equal(learned.size, 2);
  }, "the other members are learned");

  // etcdctl's watch requires a leader, and would end if it reconnected during an election.
  await retryTransient(async () => {
    const members = await succeeds(etcdctl(["member", "list"]));
    const [, id = ""] = /^(\w+), started, m1,/m.exec(members) ?? [];
    const move = etcdctl(["move-leader", id], { ETCDCTL_ENDPOINTS: endpoint });
    await move.ended({ timeoutMs });
    assert.match(move.output, /Leadership transferred|no leader endpoint given/);
  }, "the first member does not lead");

  await cluster.members[0]?.child.kill9();
  const throughFollower = { ETCDCTL_ENDPOINTS: follower.endpoint };
  await retryTransient(
    () => succeeds(etcdctl(["put", "signal", "killed"], throughFollower)),
    "a write after the kill",
  );

  await watcher.line({ pattern: /^killed$/, timeoutMs });
  for (const program of programs) {
    assert.match(await succeeds(program), /^event killed$.*^owner true$/ms);
  }
  assert.match(await succeeds(etcdctl(["get", "ctl-lock", "--prefix"])), /^ctl-lock\//m);
  await holder.stop();
  await succeeds(etcdctl(["lock", "ctl-lock", "true"]));

  await succeeds(etcdctl(["snapshot", "save", join(credentials, "etcdctl.db")]));
  for (const name of ["etcdctl.db", "go.db", "python.db"]) {
    const file = readFileSync(join(credentials, name));
    assert.ok(file.includes("killed"), name);
    assert.deepEqual(
      createHash("sha256").update(file.subarray(0, -32)).digest(),
      file.subarray(-32),
      name,
    );
  }
});
