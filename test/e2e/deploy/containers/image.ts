// The image on a Docker engine, with commands that were written for etcd's image.
import assert from "node:assert/strict";
import type { Options } from "./options.ts";
import { blockOf, eventually, Shell, step } from "./shell.ts";

/** Has one container and one volume, both named $NAME, and deletes them afterwards. */
export async function checkImage({ dockerHost, image, previous }: Options): Promise<void> {
  const shell = new Shell();
  Object.assign(shell.env, { DOCKER_HOST: dockerHost, NAME: shell.name, IMAGE: image });
  const remove = "docker rm --force --volumes $NAME >/dev/null 2>&1";
  const clean = (): Promise<string> => shell.run(`${remove}; docker volume rm --force $NAME`);
  const start = (line: string): Promise<string> =>
    shell.run(`${remove}; docker run --detach --name $NAME --health-interval 1s ${line}`);
  const ctl = (line: string): Promise<string> =>
    eventually(`${line} succeeds`, () => shell.run(`docker exec $NAME etcdctl ${line}`));
  const until = (status: string): Promise<void> =>
    eventually(`the container is ${status}`, async () =>
      assert.equal(await shell.run("docker inspect -f '{{.State.Health.Status}}' $NAME"), status),
    );
  const logs = (): Promise<string> => shell.run("docker logs $NAME 2>&1");
  const check = (title: string, run: () => Promise<void>): Promise<void> =>
    step(title, () => run().finally(clean));

  for (const line of [
    "--volume $NAME:/default.etcd $IMAGE",
    "--volume $NAME:/default.etcd --user 10001:10001 --read-only $IMAGE",
    "--volume $NAME:/m1.etcd $IMAGE etcd --name m1",
    "--volume $NAME:/var/lib/etcd $IMAGE etcd --data-dir data --wal-dir wal",
    "--volume $NAME:/var/lib/quorlet $IMAGE",
  ]) {
    await check(`a write survives a new container: ${line}`, async () => {
      await start(line);
      await ctl("put greeting hello");
      await start(line);
      assert.match(await ctl("get greeting"), /hello/);
      await until("healthy");
      await shell.run("docker exec $NAME quorlet probe");
      assert.match(await logs(), /only on localhost.*--listen-client-urls/);
      assert.doesNotMatch(await logs(), /ETCD_DATA_DIR/);
    });
  }
  await check("a member that cannot write to etcd's volume names the flag", () =>
    assert.rejects(
      shell.run(
        "docker run --name $NAME --volume $NAME:/m1.etcd --user 10001 $IMAGE etcd --name m1",
      ),
      /etcd would use \/m1.etcd.*--data-dir/,
    ),
  );
  await check("data in the anonymous volume stays in use", async () => {
    await start(`${previous?.image ?? "$IMAGE"}`);
    await ctl("put greeting hello");
    await shell.run("docker stop $NAME; docker rename $NAME $NAME-old");
    try {
      await start("--volumes-from $NAME-old --volume $NAME:/default.etcd $IMAGE");
      assert.match(await ctl("get greeting"), /hello/);
      assert.match(await logs(), /default.etcd is not used/);
    } finally {
      await shell.run(`${remove}; docker rm --volumes $NAME-old`);
    }
  });
  await check(
    "the health check follows the address, port and TLS, and detects a hang",
    async () => {
      const urls = "--listen-client-urls $URL --advertise-client-urls $URL";
      const member = `URL=https://$(hostname -i | cut -d" " -f1):4001; exec etcd ${urls} --auto-tls`;
      await start(`--health-start-period 1ms --health-retries 1 $IMAGE sh -c '${member}'`);
      await until("healthy");
      await shell.run("docker kill --signal STOP $NAME");
      await until("unhealthy");
    },
  );
  await check("the guide's command serves three members and the dashboard", async () => {
    const replacements = {
      "docker run": "docker run --detach --name $NAME",
      "quorlet quorlet": "$IMAGE quorlet",
    };
    const [, run = ""] = blockOf("guide/install.md", "docker run", replacements).split("\n");
    await shell.run(run);
    await until("healthy");
    for (const port of [2379, 22379, 32379]) {
      await shell.run(`quorlet --endpoints 127.0.0.1:${port} put greeting hello`);
    }
    assert.equal((await fetch("http://127.0.0.1:2379/ui/")).status, 200);
  });
}
