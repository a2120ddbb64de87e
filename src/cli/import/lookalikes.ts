// Recognizes files that need --format, to name it in an error. It never selects a format.
import { basename } from "node:path";
import type { FormatName } from "./formatNames.ts";

export interface Lookalike {
  readonly advice: string;
  /** What to do if the file is also a valid flat YAML map. */
  readonly asYaml: "accept" | "warn" | "reject";
}

const assignment = /^(export[ \t]+)?[\w.-]+[ \t]*=/;
/** A key of a YAML map can start like this too, as in "cn=admin: x" or "env=prod/host: a". */
const yamlKey = /^[a-z][a-z\d-]*=[^\s"']\S*:(\s|$)/;

const adviceFor = (what: string, format: FormatName): string =>
  `the file looks like ${what}; pass --format ${format}`;

export function lookalikeOf(text: string, path = ""): Lookalike | undefined {
  if (/^\s*\[\s*\{\s*"(key|flags|value)"\s*:/.test(text) && /"flags"\s*:/.test(text))
    return { advice: adviceFor("the output of consul kv export", "consul"), asYaml: "reject" };
  const name = basename(path).toLowerCase();
  const isYaml = /\.(ya?ml|json)$/.test(name);
  const named = isYaml ? undefined : /\.(env|properties)(\.|$)/.exec(name)?.[1];
  let [isEnv, isCertain, count] = [named !== "properties", false, 0];
  let isMixed = false;
  // Indented lines can continue a value.
  for (const [line] of text.matchAll(/^[^\s#!].*/gm)) {
    if (assignment.test(line)) {
      count++;
      isEnv &&= named === "env" || /^(export[ \t]+)?\w+=/.test(line);
      isCertain ||= !yamlKey.test(line);
    } else if (named === undefined && count === 0) return undefined;
    else isMixed = true;
  }
  if (count === 0 && named === undefined) return undefined;
  const advice = isEnv
    ? adviceFor("a .env file", "env")
    : adviceFor("a properties file", "properties");
  if (count === 0 || (isMixed && named === undefined)) return { advice, asYaml: "accept" };
  return { advice, asYaml: named !== undefined || (isCertain && !isYaml) ? "reject" : "warn" };
}
