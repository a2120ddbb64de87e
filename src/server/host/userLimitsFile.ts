// Reads the file of --user-limits-file, and reads it again when it changes.
import { readFileSync, statSync, unwatchFile, watchFile } from "node:fs";
import type { UserLimits } from "../../api/auth/userLimits.ts";
import { errorMessage } from "../../base/builtins.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import type { Log } from "../../base/ports.ts";
import { StartError } from "../../base/startError.ts";
import { decodeText } from "../../base/text/text.ts";
import type { UserLimit } from "../../state/config/clusterConfig.ts";

const fileBytesMax = 1 << 20;
const pollMs = 1_000;
const fields: readonly string[] = [
  "requestsPerSecond",
  "bytesPerSecond",
  "watchers",
] satisfies (keyof UserLimit)[];

/**
 * After the first read, an invalid file is logged and the previous limits stay in force.
 * @returns a function that stops following the file.
 * @throws {StartError} if the file is invalid now.
 */
export function followUserLimits(file: string, limits: UserLimits, log: Log): () => void {
  limits.set(readUserLimits(file));
  limits.file = file;

  const reload = (): void => {
    try {
      const read = readUserLimits(file);
      limits.set(read);
      log.info("reloaded the limits of users", { file, users: read.size });
    } catch (error) {
      log.warn("kept the previous limits of users", { error: errorMessage(error) });
    }
  };

  // Polling also notices a file that is replaced through a link, as in a Kubernetes volume.
  watchFile(file, { interval: pollMs, persistent: false }, reload);
  return () => unwatchFile(file, reload);
}

export function readUserLimits(file: string): ReadonlyMap<string, UserLimit> {
  try {
    if (statSync(file).size > fileBytesMax) {
      throw new Error(`it must have at most ${fileBytesMax} bytes`);
    }
    const users = requireEntries(JSON.parse(decodeText(readFileSync(file))), "the file");
    return new Map(users.map(([user, limit]) => [user, parseLimit(user, limit)]));
  } catch (cause) {
    throw new StartError(`--user-limits-file ${file}: ${fileErrorReason(cause)}`, { cause });
  }
}

function parseLimit(user: string, limit: unknown): UserLimit {
  const subject = `user ${JSON.stringify(user)}`;
  const entries = requireEntries(limit, `the limits of ${subject}`).map(([field, value]) => {
    if (!fields.includes(field)) {
      throw new Error(
        `${subject} has the unknown limit ${JSON.stringify(field)}; expected one of ${fields.join(", ")}`,
      );
    }
    if (typeof value === "number" && Number.isSafeInteger(value) && value > 0) {
      return [field, value];
    }
    throw new Error(
      `${field} of ${subject} must be a positive integer; received ${JSON.stringify(value)}`,
    );
  });
  return Object.fromEntries(entries);
}

function requireEntries(value: unknown, subject: string): readonly (readonly [string, unknown])[] {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    return Object.entries(value);
  }
  throw new Error(`${subject} must be a JSON object`);
}
