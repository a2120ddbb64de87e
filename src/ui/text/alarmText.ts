// Describes the members that an alarm concerns.
import { runbookText } from "../../protocol/agreementText.ts";
import type { Id, SceneMember } from "../../protocol/inspect/scene.ts";
import { listNames } from "./memberNames.ts";

/** Only the member that has raised an alarm clears it automatically. */
export function describeRaisers(ids: readonly Id[], members: readonly SceneMember[]): string {
  const raisers = members.filter(({ id }) => ids.includes(id));
  if (raisers.length < ids.length) {
    return "A former member raised it, so it lasts until you run quorlet alarm disarm.";
  }
  if (raisers.length === 0) return "";

  const origin = `${listNames(raisers)} raised it.`;
  const absent = raisers.filter(({ health }) => health !== "up");
  if (absent.length === 0) return origin;

  const verb = absent.length === 1 ? "is" : "are";
  return `${origin} It lasts at least until ${listNames(absent)} ${verb} up again, unless you run quorlet alarm disarm.`;
}

/** The alarm may also name no member, or one that has been removed. */
export function describeCorruption(ids: readonly Id[], members: readonly SceneMember[]): string {
  const names = listNames(members.filter(({ id }) => ids.includes(id)));
  const remedy = names
    ? `The data of ${names} may be damaged. Save that data, replace ${names}, and then run quorlet alarm disarm.`
    : "Run quorlet doctor to find members whose data differ. After replacing them, run quorlet alarm disarm.";
  return `The alarm CORRUPT is active: all writes are rejected. ${remedy} See ${runbookText}.`;
}
