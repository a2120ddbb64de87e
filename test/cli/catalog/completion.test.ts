// Completion in the real shells, installed as the first line of each script says.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { serverEntry } from "../../support/paths.ts";
import { hasTmux, noTmuxReason, Terminal } from "../../support/terminal.ts";
import { ownCtl } from "../testEnvironment.ts";

/** Completes as the command does, and shows any other line instead of running it. */
const command = `#!/bin/sh
[ "$1" = __complete ] && exec "${process.execPath}" "${serverEntry}" "$@"
echo "ran <$*>"`;

const shells = {
  bash: { script: "script", rc: ".bashrc", start: "source ./script; PS1='ready> '" },
  zsh: {
    script: "_quorlet",
    rc: ".zshrc",
    start: "fpath+=(~); autoload compinit; compinit -u -D; PS1='ready> '",
  },
  fish: {
    script: ".config/fish/completions/quorlet.fish",
    rc: ".config/fish/config.fish",
    start: "set fish_autosuggestion_enabled 0; function fish_prompt; echo 'ready> '; end",
  },
};

const lines = [
  ["leas\tgr\t5", "lease grant 5"],
  ["get --lim\t5 -w js\t", "get --limit=5 -w json"],
  ["--endpoints=h:1 memb\t--write-out=ta\t", "--endpoints=h:1 member --write-out=table"],
  ["snapshot status back\t", "snapshot status backup.db"],
  ["get --cacert=back\t", "get --cacert=backup.db"],
] as const;

for (const [shell, { script, rc, start }] of Object.entries(shells)) {
  const isThere = spawnSync(shell, ["--version"]).status === 0;
  const skip = hasTmux() ? !isThere && `no ${shell}` : noTmuxReason;

  test(`${shell} completes subcommands, flags, output formats and files`, { skip }, async () => {
    const home = tempDir();
    const files = {
      "bin/quorlet": command,
      ".zshenv": "unsetopt global_rcs",
      "backup.db": "",
      // Without these folders fish reads all manual pages in the background.
      ".local/share/fish/generated_completions/none": "",
      ".cache/fish/generated_completions/none": "",
      [script]: (await ownCtl({ tool: "quorlet", args: ["completion", shell] })).stdout,
      [rc]: `cd; ${start}\n`,
    };
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(home, path)), { recursive: true });
      writeFileSync(join(home, path), text, { mode: 0o755 });
    }

    const variables = [`HOME=${home}`, `PATH=${home}/bin:${process.env.PATH}`, "TERM=screen"];
    using terminal = new Terminal(["env", "-i", ...variables, shell]);

    for (const [typed, completed] of lines) {
      await terminal.shows("ready>");
      terminal.type(`quorlet ${typed}\r`);
      await terminal.shows("ran <");
      await terminal.shows(">");
      assert.equal([...terminal.output.matchAll(/ran <(.*?)>/g)].at(-1)?.[1], completed);
    }

    // A shell writes to its home when it ends.
    terminal.type("exit\r");
    await terminal.shows("ended: ");
  });
}

const noPowerShell = spawnSync("pwsh", ["--version"]).status !== 0 && "no pwsh";

test("PowerShell completes subcommands, flags and files", { skip: noPowerShell }, async () => {
  const home = tempDir();
  const completed = {
    leas: "lease ",
    "lease ": "grant ",
    "get --lim": "--limit=",
    "get -w js": "json ",
    "--endpoints=127.0.0.1:1,h:2 memb": "member ",
    "snapshot status back": "./backup.db",
  };

  const { stdout: script } = await ownCtl({ tool: "quorlet", args: ["completion", "powershell"] });
  const tabs = Object.keys(completed).map(
    (typed) =>
      `$line = 'quorlet ${typed}'; (TabExpansion2 $line $line.Length).CompletionMatches[0].CompletionText`,
  );
  writeFileSync(join(home, "quorlet"), command, { mode: 0o755 });
  writeFileSync(join(home, "backup.db"), "");
  writeFileSync(join(home, "tabs.ps1"), [script, ...tabs].join("\n"));

  const env = {
    ...process.env,
    HOME: home,
    PATH: `${home}:${process.env.PATH}`,
    POWERSHELL_TELEMETRY_OPTOUT: "1",
  };
  const { stdout } = spawnSync("pwsh", ["tabs.ps1"], { cwd: home, env, encoding: "utf8" });

  assert.deepEqual(stdout.trimEnd().split("\n"), Object.values(completed));
});
