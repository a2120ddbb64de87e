// Containers whose only IPv4 address is that of their loopback interface, as in an IPv6 cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { serverEntry } from "../../support/paths.ts";
import { noLabReason } from "../hosts/lab.ts";

/** Member 1 joins member 0. The caller then probes each of them as the kubelet does. */
const script = `
cd "$1"; mkdir shared
printf '%s\\n' '127.0.0.1 localhost' '::1 localhost' 'fd77::10 m0' 'fd77::11 m1' >hosts
mount --bind hosts /etc/hosts; mount -t tmpfs tmpfs /run
ip link add br0 up type bridge; ip address add fd77::1/64 dev br0 nodad; ip link set lo up
size=--size=2
for n in 0 1; do
  ip netns add m$n; ip link add v$n up master br0 type veth peer name eth0 netns m$n
  ip -n m$n address add fd77::1$n/64 dev eth0 nodad; ip -n m$n link set eth0 up; ip -n m$n link set lo up
  ip netns exec m$n "$2" "$3" autojoin --hosts 'm{}' --advertise m$n $size --data-dir m$n \\
    --shared-dir shared --listen-metrics-urls http://0.0.0.0:2381 &
  size=
done
for n in 0 1; do
  until curl --silent --fail --noproxy '*' --output /dev/null "http://[fd77::1$n]:2381/readyz"; do sleep 0.5; done
done
echo both are ready`;

test("autojoin forms a cluster on hosts that have only IPv6", {
  skip: noLabReason(),
}, async (t) => {
  const namespaces = "--net --mount --pid --kill-child --mount-proc".split(" ");
  const args = [...namespaces, "sh", "-ec", script, "sh", tempDir(), process.execPath, serverEntry];
  const child = new Child({ command: "unshare", args });
  t.after(() => child.kill9());

  await child.line({ pattern: /^both are ready$/, timeoutMs: 120_000 });
  assert.match(child.output, /Joining the cluster/);
});
