// Recovers the exact bytes of arguments and variables. Node.js replaces invalid UTF-8 in them with
// U+FFFD, which would make different keys equal.
import { readFileSync } from "node:fs";
import { badArguments } from "../../admin/failure.ts";
import { bytesToString, stringToBytes } from "../../admin/text/byteStrings.ts";
import { attempt } from "../../base/attempt.ts";
import { utf8Text } from "../../base/bytes.ts";

/** Windows passes UTF-16, which Node.js does not need to decode. */
const mayBeReplaced = (text: string): boolean =>
  text.includes("\ufffd") && process.platform !== "win32";

/**
 * @param args the last arguments of this process.
 * @throws {Failure} if the original bytes are not available.
 */
export function exactArguments(args: readonly string[]): readonly string[] {
  if (!args.some(mayBeReplaced)) return args;
  const originals = readOriginals("cmdline").slice(-args.length);
  return args.map((arg, i) =>
    mayBeReplaced(arg) ? requireOriginal(`argument ${i + 1}`, arg, originals[i]) : arg,
  );
}

/**
 * Returns the environment of this process.
 * @throws {Failure} if the original bytes of an ETCDCTL_ variable are not available.
 */
export function exactVariables(): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [name, value = ""] of Object.entries(process.env)) {
    variables[name] = value;
    if (!mayBeReplaced(value)) continue;

    const original = readOriginals("environ")
      .find((entry) => entry.startsWith(`${name}=`))
      ?.slice(name.length + 1);
    if ((original ?? value) !== value || name.startsWith("ETCDCTL_")) {
      variables[name] = requireOriginal(name, value, original);
    }
  }
  return variables;
}

/** Returns nothing without /proc, and under npx, which has already replaced the bytes itself. */
function readOriginals(file: "cmdline" | "environ"): readonly string[] {
  if (process.env.npm_lifecycle_event === "npx") return [];
  const bytes = attempt(() => readFileSync(`/proc/self/${file}`));
  return bytes ? bytesToString(bytes).split("\0").slice(0, -1) : [];
}

function requireOriginal(name: string, decoded: string, original: string | undefined): string {
  // `npm run` replaces the bytes of the arguments that it forwards, as npx does.
  const isAmbiguous = process.env.npm_lifecycle_event !== undefined && original === decoded;
  if (original !== undefined && !isAmbiguous && utf8Text(stringToBytes(original)) === decoded) {
    return original;
  }
  throw badArguments(
    `${name} must be valid UTF-8 without U+FFFD, because its original bytes are not available; use standard input, or txn with escapes such as "\\xfc"`,
  );
}
