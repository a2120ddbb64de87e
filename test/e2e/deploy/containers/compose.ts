// The Compose files on a Docker engine, with the commands of the guides.
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import type { Options } from "./options.ts";
import { blockOf, eventually, Shell, step, untilVoters } from "./shell.ts";

const guide = "guide/containers.md";

/** Runs `check` in a new project, and deletes that afterwards. */
export async function inProject(
  options: Options,
  file: string,
  check: (shell: Shell) => Promise<void>,
): Promise<void> {
  const shell = new Shell();
  Object.assign(shell.env, {
    DOCKER_HOST: options.dockerHost,
    DOCKER_CONFIG: process.env.DOCKER_CONFIG ?? join(homedir(), ".docker"),
    COMPOSE_PROJECT_NAME: shell.name,
    COMPOSE_FILE: `.deploy/${file}`,
    HOME: shell.directory,
  });
  await shell.run(`docker image inspect "$1"`, options.image);
  await shell.run(`sed -i.old "s|image: quorlet$|image: $1|" "$COMPOSE_FILE"`, options.image);
  try {
    await check(shell);
  } catch (error) {
    console.error(
      await shell.run(`docker compose logs --tail 20 || true
      docker compose ps --quiet | xargs docker inspect --format '{{json .State.Health}}' || true`),
    );
    throw error;
  } finally {
    await shell.run("docker compose --profile '*' down --volumes --remove-orphans --timeout 1");
  }
}

export async function checkPlainCompose(shell: Shell): Promise<void> {
  await step("compose.yml starts three healthy members, which keep their data", async () => {
    await shell.run("docker compose up --detach --wait; quorlet put greeting hello");
    await shell.run("docker compose down; docker compose up --detach --wait");
    for (const port of [2379, 22379, 32379]) {
      assert.match(await shell.run(`quorlet --endpoints localhost:${port} get greeting`), /hello/);
    }
  });
}

export async function checkCompose(shell: Shell): Promise<void> {
  const client = (line: string): Promise<string> =>
    shell.run(`quorlet --endpoints https://localhost:2379 --credentials ~/quorlet-app ${line}`);
  const settles = async (count: number): Promise<void> => {
    await untilVoters(count, () => client("member list -w json"));
    await eventually("the key is readable", async () =>
      assert.match(await client("get /app/greeting"), /hello/),
    );
  };
  const [grow = "", ...shrink] = blockOf(guide, "QUORLET_SIZE=5").split("\n");

  await step("the guide forms a cluster with authentication", async () => {
    await shell.run(blockOf(guide, "export COMPOSE_FILE"));
    await settles(3);
    await assert.rejects(client("put /other value"), /permission denied/);
  });
  await step(
    "the renewal service replaces the certificate, and keeps the key private",
    async () => {
      const before = await shell.run("cat ~/quorlet-app/client.crt");
      const config = await shell.run("docker compose --profile renew config --format json");
      const command: string[] = JSON.parse(config).services.renew.command;
      const once = command.filter((word) => word !== "--daemon");
      await shell.run(`docker compose exec -T renew "$@"`, ...once);
      assert.notEqual(await shell.run("cat ~/quorlet-app/client.crt"), before);
      const { mode, uid } = statSync(shell.path("quorlet-app/client.key"));
      assert.deepEqual([mode & 0o077, uid], [0, process.getuid?.()]);
    },
  );
  await step("the cluster grows to 5", () => shell.run(grow).then(() => settles(5)));
  await step("it shrinks to 3", async () => {
    await shell.run(shrink[0] ?? "");
    await settles(3);
    // The user confirms the removal.
    await shell.run(`echo y | ${shrink.slice(1).join("\n")}`);
    assert.doesNotMatch(await shell.run("docker compose ps --all --services"), /m3|m4/);
  });
  await step("m0 replaces its member after losing its volume", async () => {
    await shell.run(`docker compose kill m0; docker compose rm --force m0
      docker volume rm "$COMPOSE_PROJECT_NAME"_m0; docker compose up --detach --wait m0`);
    await settles(3);
  });
  await step("the runbook recovers from a backup, and the client keeps its files", async () => {
    const keyFile = await shell.createKeyFile();
    // The copy belongs to the caller, who can therefore delete it afterwards.
    await shell.run(`docker compose cp key.txt m0:/tmp/key.txt
      docker compose exec --detach m0 sh -c 'quorlet backup run --data-dir "$ETCD_DATA_DIR" \
        --to /tmp/backup --key-file /tmp/key.txt --include-cas'`);
    await eventually("the backup is complete", () =>
      shell.run(
        "docker compose exec -T m0 quorlet backup verify --from /tmp/backup --key-file /tmp/key.txt",
      ),
    );
    await shell.run("docker compose cp m0:/tmp/backup backup; chmod -R a+rX backup");
    const runbook = blockOf("guide/recovery.md", "compose.recover.yml up", {
      "s3://backups/main": `/backup QUORLET_BACKUP_DIR=${shell.path("backup")}`,
      "/etc/quorlet/key.txt": keyFile,
    });
    await shell.run(runbook);
    await settles(3);
    const volumes = await shell.run(`docker volume ls --quiet --filter name=${shell.name}`);
    assert.doesNotMatch(volumes, /_m3|_m4/);
  });
}
