// The checks of the host allow for the paths that systemd creates when it starts the service.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { validateFlags } from "../../../src/launch/setup/member.ts";
import { parseSetupLine } from "../../../src/launch/setup/setupLine.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";

const dataDir = tempDir();
const missing = join(tempDir(), "run", "file");

async function check(flags: readonly string[]): Promise<void> {
  const [client, peer] = await freePorts(2);
  const args = ["--advertise=127.0.0.1", `--client-port=${client}`, `--peer-port=${peer}`];
  const line = parseSetupLine("init", [...args, ...flags], {});
  await validateFlags(new LocalMember(dataDir), line).member.checkHost(false);
}

const values = {
  "listen-metrics-urls": `unix://${missing}`,
  "log-outputs": missing,
  "access-log": missing,
  "user-limits-file": missing,
  "auth-token": `jwt,sign-method=HS256,priv-key=${missing}`,
};

for (const [name, value] of Object.entries(values)) {
  test(`a missing path in --${name} stops only a member in the foreground`, async () => {
    const flag = `--${name}=${value}`;
    await assert.rejects(check([flag, `--data-dir=${dataDir}`]), new RegExp(`--${name}`));
    await check([flag]);
  });
}
