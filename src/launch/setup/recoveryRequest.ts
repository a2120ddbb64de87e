// Reads from the flags of `init` or `autojoin` which backup to restore, and which moment of it.
import { createHash } from "node:crypto";
import { resolve } from "node:path";
import { isRangeError } from "../../base/builtins.ts";
import { parsePointInTime } from "../../base/time/pointInTime.ts";
import {
  autojoinRecoveryFlags,
  recoveryFlags,
  recoveryVariables,
} from "../../commandLine/catalog/recoveryFlags.ts";
import { flagNames } from "../../commandLine/flags/serverFlag.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import type { RecoveryRequest } from "../../setup/recoveryRequest.ts";
import { Settings } from "../settings/settings.ts";
import type { SetupLine } from "./setupLine.ts";

type RecoverySettings = Settings<typeof autojoinRecoveryFlags>;

export function initRecovery(line: SetupLine<"init">): RecoveryRequest | undefined {
  const settings = recoverySettings(line.given, {});
  if (settings.isSet("from-backup")) return readRequest(settings);

  // An unset variable in a script must not result in an empty cluster.
  if (line.given.has("from-backup")) throw usageError("--from-backup must not be empty");
  const other = settings.firstSet(...flagNames(recoveryFlags));
  if (other === "key-file") {
    throw usageError("--key-file cannot be used with init, except as the key of --from-backup");
  }
  if (other !== undefined) throw usageError(`--${other} requires --from-backup`);
  return undefined;
}

/** Templates pass every setting, so an empty --from-backup turns all of them off. */
export function autojoinRecovery(
  line: SetupLine<"autojoin">,
  environment: NodeJS.ProcessEnv,
): RecoveryRequest | undefined {
  const settings = recoverySettings(line.given, environment);
  if (!settings.isSet("from-backup")) return undefined;

  const timeWithZone = /^\s*\d{4}-.*:.*(Z|UTC|[+-][\d:]+)\s*$/i;
  if (settings.isSet("to-time") && !timeWithZone.test(settings.text("to-time"))) {
    throw settings.invalid("to-time", "a date and time with a zone, such as 2026-12-26T09:41:00Z");
  }

  return {
    ...readRequest(settings),
    unattended: { newestPeriod: settings.optionalInteger("newest-period") },
  };
}

/** These are separate from the server's settings, where ETCD_KEY_FILE is a certificate's key. */
function recoverySettings(
  given: ReadonlyMap<string, string>,
  environment: NodeJS.ProcessEnv,
): RecoverySettings {
  let settings = new Settings(autojoinRecoveryFlags);
  for (const flag of flagNames(recoveryVariables)) {
    const source = recoveryVariables[flag];
    settings = settings.with(flag, environment[source] ?? "", { source });
    settings = settings.with(flag, given.get(flag) ?? "", { source: `--${flag}` });
  }
  return settings;
}

function readRequest(settings: RecoverySettings): RecoveryRequest {
  if (settings.isSet("to-time") && settings.isSet("to-revision")) {
    const time = settings.sourceOf("to-time");
    const revision = settings.sourceOf("to-revision");
    throw usageError(`${time} and ${revision} cannot be used together`);
  }

  const location = settings.text("from-backup");
  const isDrill = settings.bool("drill");
  const selection = [
    URL.canParse(location) ? location.replace(/\/+$/, "") : resolve(location),
    ...(["to-time", "to-revision", "period", "newest-period"] as const).map((flag) =>
      settings.text(flag),
    ),
  ];
  if (isDrill) selection.push("drill");

  return {
    id: createHash("sha256").update(JSON.stringify(selection)).digest("hex").slice(0, 16),
    location,
    isDrill,
    keyFile: settings.optional("key-file"),
    target: {
      timeMs: readTime(settings),
      revision: settings.optionalInteger("to-revision"),
      period: settings.optionalInteger("period"),
    },
  };
}

function readTime(settings: RecoverySettings): number | undefined {
  if (!settings.isSet("to-time")) return undefined;
  try {
    return parsePointInTime(settings.text("to-time"), Date.now());
  } catch (error) {
    throw isRangeError(error)
      ? usageError(`${settings.sourceOf("to-time")}: ${error.message}`)
      : error;
  }
}
