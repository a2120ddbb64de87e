// Finds the requests in etcd's log whose effect in etcd may differ from their effect here. Another
// member's database may contain that other effect, or a client may have seen it.
import { equalBytes } from "../base/bytes.ts";
import { errAuthNameTooLong, errInvalidAuthManagement } from "../base/errors.ts";
import type { GrantRequest } from "../protocol/proto/auth.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import type { Entry } from "../raft/types.ts";
import { hasOnlyNestedPuts } from "../state/apply/alarms.ts";
import type { Applier } from "../state/apply/applier.ts";
import { readAuthenticated } from "../state/apply/authenticatedCommand.ts";
import { CommandKind, forEachCommand } from "../state/apply/command.ts";
import type { Outcome } from "../state/apply/outcome.ts";
import { decodeAuthChange } from "../state/auth/changes.ts";

/** @returns a description of the request if its outcome is uncertain. */
type OutcomeCheck = (outcome: Outcome) => string | undefined;

/** This must be called before the entry is applied. An entry of etcd has at most one command. */
export function createOutcomeCheck({ alarms, auth }: Applier, { data }: Entry): OutcomeCheck {
  let check: OutcomeCheck = () => undefined;
  forEachCommand(data, (_kind, start, to) => {
    const { kind, from } = readAuthenticated(data, start);
    const body = data.subarray(from, to);

    // Current releases of etcd reject such a transaction, and earlier ones apply it.
    if (alarms.isOutOfSpace && hasOnlyNestedPuts(kind, body)) {
      check = (outcome) =>
        outcome.kind === "rejected" ? undefined : "a nested put during a NOSPACE alarm";
    }

    const change = kind === CommandKind.auth ? decodeAuthChange(body) : undefined;
    if (change === undefined || change instanceof Malformed) return;
    const grant = change.kind === "roleGrant" ? change.request : undefined;
    const isAmbiguous = grant !== undefined && keepsOldPermission(auth, grant);

    check = (outcome) => {
      if (outcome.kind !== "rejected") {
        return isAmbiguous ? "a permission that was granted again" : undefined;
      }
      if (outcome.error === errAuthNameTooLong) return "a user or role with a very long name";
      // Only current releases of etcd reject an empty range.
      const isEmptyRange = grant !== undefined && outcome.error === errInvalidAuthManagement;
      return isEmptyRange ? "a permission for an invalid range" : undefined;
    };
  });
  return check;
}

/**
 * Whether etcd would keep an old permission for the granted range. It considers only the first
 * permission that begins at the key, whereas Quorlet replaces every permission with that range.
 */
function keepsOldPermission(auth: Applier["auth"], { role, permission }: GrantRequest): boolean {
  if (permission === undefined) return false;
  const { permissions = [] } = auth.roles.get(role) ?? {};
  return permissions
    .filter(({ key }) => equalBytes(key, permission.key))
    .slice(1)
    .some(({ rangeEnd }) => equalBytes(rangeEnd, permission.rangeEnd));
}
