// Builds the client commands that are printed for the user to run. They select the same cluster as
// the command that prints them, since the default endpoint may lead to another one.

import type { CommandText } from "../../admin/text/commandText.ts";
import { assert } from "../../base/assert.ts";
import { isExecutable } from "../../base/executable.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { withoutLogin } from "../../net/proxyRules.ts";
import type { ParsedLine } from "../flags/clientSyntax.ts";

/** The command that the user must type: npm does not add it to the shell's path. */
export const ownName = (environment: NodeJS.ProcessEnv): string =>
  environment.npm_command === undefined || isExecutable() ? "quorlet" : "npx quorlet";

export function createCommandFormatter(
  commands: Readonly<Record<string, unknown>>,
  line: ParsedLine,
  environment: NodeJS.ProcessEnv,
): CommandText {
  return (name, ...args) => {
    assert(name in commands, `there is no command ${name}`);
    const words = [...args, ...connectionFlags(line)].map(shellArgument);
    return [ownName(environment), name, ...words].join(" ");
  };
}

/** Quotes only the value of a flag. */
function shellArgument(arg: string): string {
  const [, flag = "", value = arg] = /^(--[a-z-]+=)(.*)$/s.exec(arg) ?? [];
  return flag + shellWord(value);
}

/** A password is left out, so the command prompts for it. A token must come from its variable. */
function connectionFlags({ given }: ParsedLine): readonly string[] {
  const repeated =
    /^(endpoints|data-dir|cacert|cert|key|user|http-proxy|insecure-.*|discovery-.*)$/;
  return [...given]
    .filter(([name]) => repeated.test(name))
    .map(([name, value]) => {
      if (name === "http-proxy") return `--${name}=${withoutLogin(value)}`;

      const isWithPassword = name === "user" && !given.has("password");
      // Repeated lists are stored with quotes around each item, which few items need.
      const text = name === "endpoints" ? value.replaceAll(/"([^",]+)"/g, "$1") : value;
      return `--${name}=${isWithPassword ? text.replace(/:.*/s, "") : text}`;
    });
}
