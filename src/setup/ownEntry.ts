// Keeps a member's own entry in the membership correct: its peer URLs, and a unique name.
import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../base/startError.ts";
import type { MemberSeed } from "../cluster/identity.ts";
import { parseMembers } from "../cluster/joining.ts";
import { reasonOf } from "../server/enrollment/protocol.ts";
import { inspectDataDir } from "../storage/directory/dataDir.ts";
import type { LocalMember } from "./localMember.ts";
import { RepeatedWarning } from "./repeatedWarning.ts";
import type { Reporter } from "./reporter.ts";
import { send } from "./request.ts";

const pollMs = 100;
/** The old address of a moved host often drops packets. */
const oldAddressMsMax = 2_000;
/** Time for another new member with the same name to leave. */
const duplicateMsMax = 5_000;

/** @throws {StartError} if the directory is a copy of a member that still runs at its old address. */
export async function checkStoppedAt(local: LocalMember, urls: readonly string[]): Promise<void> {
  const found = await inspectDataDir(local.dataDir);
  const id = found.kind === "ours" ? found.marker.members[0]?.id.toString(16) : undefined;
  for (const url of urls) {
    const query = async () => send({ ...local.target(url), timeoutMs: oldAddressMsMax }, "members");
    const response = await query().catch(() => undefined);
    // Releases before 0.4.0 do not send their ID.
    if (response === undefined || (response.memberId ?? id) !== id) continue;
    throw new StartError(
      `the member in ${local.dataDir} is still running at ${url}: stop it before you move it; to add a member, join with an empty data directory`,
    );
  }
}

async function entriesOf(local: LocalMember): Promise<{ own?: MemberSeed; others: MemberSeed[] }> {
  const response = await local.request("members");
  const members = parseMembers(response)?.members ?? [];
  const own = members.find(({ id }) => id.toString(16) === response.memberId);
  return { ...(own && { own }), others: members.filter((member) => member !== own) };
}

/**
 * Stores the configured peer URLs in the membership after a move, or in place of URLs without TLS,
 * which a restored snapshot can have. Other differences come from `member update`, and stay.
 */
export async function publishPeerUrls(local: LocalMember, reporter: Reporter): Promise<void> {
  const { isMoving, peerUrls = [] } = await local.record();
  const { own } = await entriesOf(local).catch(() => ({ own: undefined }));
  const isPlain = (url: string): boolean => /^(http|ws|unix):/.test(url);
  if (!isMoving && !own?.peerUrls.some(isPlain)) return;
  const warning = new RepeatedWarning((message) => reporter.warn(message));
  for (; ; await sleep(5 * pollMs)) {
    const reason = await local.request("move", { peerUrls }).then(() => undefined, reasonOf);
    if (reason === undefined) break;
    warning.failed(`cannot change the peer URL to ${peerUrls.join()} yet, retrying: ${reason}`);
  }
  await local.update({ isMoving: undefined });
  reporter.info(`The member's peer URL is now ${peerUrls.join()}.`);
}

/**
 * A name enters the membership when its member first starts, so concurrent joins can both be
 * admitted with the same one. The later member always sees both entries. The earlier one may too,
 * so the higher ID gives way at once, and the lower one only if the other stays.
 *
 * @returns whether this new member must leave.
 */
export async function hasDuplicateName(
  local: LocalMember,
  onError: (error: unknown) => undefined,
): Promise<boolean> {
  for (let deadlineMs: number | undefined; ; await sleep(pollMs)) {
    const entries = await entriesOf(local).catch(onError);
    const own = entries?.own;
    if (!own?.name) continue;
    const other = entries?.others.find(({ name }) => name === own.name);
    if (other === undefined) return false;
    deadlineMs ??= performance.now() + duplicateMsMax;
    if (own.id > other.id || performance.now() > deadlineMs) return true;
  }
}
