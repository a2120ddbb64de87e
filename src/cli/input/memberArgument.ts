// Resolves an argument that names a member.

import { fetchMemberList } from "../../admin/connection/callMethod.ts";
import { badArguments, type Failure } from "../../admin/failure.ts";
import { hexId, parseHexId, quoted } from "../../admin/text/goText.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import type { Call } from "../command.ts";

/**
 * Such an ID is used without the member list, which a learner does not serve. It needs at least 13
 * digits, because a container's name has 12.
 */
const completeId = /^[\da-f]{13,16}$/i;

/** @param invalid the error of etcdctl, which accepts only IDs. */
export async function resolveMember(
  call: Pick<Call, "tool" | "cluster">,
  text: string,
  invalid: (reason: string) => Failure,
): Promise<bigint> {
  if (call.tool !== "quorlet" || completeId.test(text)) return parseHexId(text, invalid);

  const list = await fetchMemberList(await call.cluster());
  const members = list
    .parts("members")
    .map((one) => ({ id: one.id("ID"), name: one.text("name") }));
  return selectMember(members, text);
}

/** A name such as db1 is also a valid ID. The cluster itself rejects an unknown ID. */
export function selectMember(
  members: readonly { readonly id: bigint; readonly name: string }[],
  text: string,
): bigint {
  const asId = /^0*[\da-f]{1,16}$/i.test(text) ? BigInt(`0x${text}`) : undefined;
  // A member that has not started has an empty name.
  const found = members.filter(({ id, name }) => id === asId || (name === text && name !== ""));
  if (found.length > 1) {
    const ids = found.map(({ id }) => hexId(id)).join(", ");
    throw badArguments(`${quoted(text)} matches several members; use one of the IDs ${ids}`);
  }

  const selected = found[0]?.id ?? asId;
  if (selected !== undefined) return selected;
  const names = members.map(({ id, name }) => escapeControls(name) || hexId(id)).join(", ");
  throw badArguments(`unknown member ${quoted(text)}; expected an ID or one of ${names}`);
}
