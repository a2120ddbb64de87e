// The commands of guide/containers.md that handle credentials. Shell functions stand in for kubectl
// and docker.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parseAllDocuments } from "yaml";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { projectRoot } from "../../support/paths.ts";

const guide = readFileSync(join(projectRoot, "src/docs/guide/containers.md"), "utf8");

const blockWith = (text: string): string =>
  [...guide.matchAll(/^```sh\n(.*?)^```$/gms)].find(([block]) => block.includes(text))?.[1] ??
  assert.fail(`no block contains ${text}`);

const run = (script: string, cwd: string, variables: NodeJS.ProcessEnv): string =>
  execFileSync("bash", ["--norc", "-euc", script], {
    cwd,
    env: { PATH: process.env.PATH, ...variables },
    encoding: "utf8",
  });

/** Stands for /tmp/app in a container. */
function issuedDirectory(): string {
  const directory = join(tempDir(), "app");
  mkdirSync(directory, 0o700);
  writeFileSync(join(directory, "client.key"), "key", { mode: 0o600 });
  return directory;
}

test("the renewal CronJob pulls its image as the members do", () => {
  for (const secrets of [null, [{ name: "registry" }]]) {
    const kubectl = `kubectl() {
      case $* in
        *.image}) printf registry:5000/quorlet:1 ;;
        *.imagePullPolicy}) printf Never ;;
        *.imagePullSecrets}) printf %s "$SECRETS" ;;
        apply*) cat ;;
      esac
    }\n`;

    const applied = run(kubectl + blockWith("renew-secret.yml"), projectRoot, {
      SECRETS: secrets ? JSON.stringify(secrets) : "",
    });

    const { spec } = parseAllDocuments(applied).at(-1)?.toJS().spec.jobTemplate.spec.template ?? {};
    const [{ image, imagePullPolicy }] = spec.containers;
    assert.deepEqual(
      { image, imagePullPolicy, imagePullSecrets: spec.imagePullSecrets },
      { image: "registry:5000/quorlet:1", imagePullPolicy: "Never", imagePullSecrets: secrets },
    );
  }
});

test("the copy of a key from a pod is private, and is deleted", () => {
  const kubectl = `kubectl() {
    case $* in
      *" tar "*) tar -c -C "$ISSUED" . ;;
      create*) ls -l "$6/client.key" ;;
      apply*) cat ;;
    esac
  }\n`;
  const directory = tempDir();
  const variables = { ISSUED: issuedDirectory(), TMPDIR: directory };

  assert.match(run(kubectl + blockWith("create secret"), directory, variables), /^-rw-------/);
  assert.deepEqual(readdirSync(directory), []);
});

test("the copy of a key from Compose is private, and outside the checkout", () => {
  const mocks = `docker() { [[ $* != *" tar "* ]] || tar -c -C "$ISSUED" .; }; quorlet() { :; }\n`;
  const checkout = tempDir();
  const home = tempDir();
  mkdirSync(join(checkout, ".deploy"));

  run(mocks + blockWith("COMPOSE_FILE"), checkout, { ISSUED: issuedDirectory(), HOME: home });

  const settings = readFileSync(join(checkout, ".deploy/.env"), "utf8");
  const [, directory = ""] = /^QUORLET_APP_DIR=(.*)/m.exec(settings) ?? [];
  assert.ok(directory.startsWith(home), settings);
  assert.equal(statSync(join(directory, "client.key")).mode & 0o777, 0o600);
  assert.deepEqual(readdirSync(checkout), [".deploy"]);
});
