// The remedies for a store that is near its quota or the limit of its disk.

import { fitsCopy } from "../../member/space/defragmentPolicy.ts";
import { isNearlyFull } from "../../member/space/spaceLimits.ts";
import { spaceRules } from "../../member/space/spaceRules.ts";
import type { SpaceAdvice } from "../../protocol/usage/advice.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Members, Status } from "./memberState.ts";
import { see } from "./runbooks.ts";

export const isNearDiskLimit = ({ diskLimit }: Status): boolean =>
  diskLimit !== undefined && isNearlyFull(diskLimit);

export class SpaceRemedies {
  readonly #members: Members;
  readonly #commandText: CommandText;
  readonly #advice: SpaceAdvice | undefined;
  /** One compaction applies to all members, and repeating it fails, so it is suggested only once. */
  #isSuggested = false;

  /** @param advice what fills the fullest store, if that is known. */
  constructor(members: Members, commandText: CommandText, advice: SpaceAdvice | undefined) {
    this.#members = members;
    this.#commandText = commandText;
    this.#advice = advice;
  }

  forQuota(status: Status): string {
    if (this.#isSuggested) return `Free space as described above. ${see("freeSpace")}`;
    this.#isSuggested = true;

    const advice = this.#advice;
    if (advice?.step === "defragment") return `${advice.text} Run ${this.#defrag}.`;

    const raise = `${this.#contents} Raise storage-quota or --quota-backend-bytes`;
    if (advice?.step === "delete") return `${raise}, or ${this.#deletion}`;

    const discard = this.#describeDiscard(status);
    return discard === undefined
      ? `${raise}, or delete keys and run doctor again. ${this.#defrag} reclaims free pages.`
      : `${raise}, or ${discard} and ${this.#defrag}.`;
  }

  forLog(): string {
    return `Free space on the file system of its log, or enlarge it. ${see("freeSpace")}`;
  }

  /** @param statuses the members whose disks are short of space. */
  forDisks(statuses: readonly Status[]): string {
    const enlarge = "Make more space on the file system of the data directory";
    const advice = this.#advice;
    const status = statuses.find(isNearDiskLimit);
    // Free pages inside the file do not return a reserve that other files have taken.
    const needsCopy = statuses.every(({ diskLimit }) => diskLimit?.isReserveTaken);
    const canCopy = advice !== undefined && this.#hasSpaceFor(advice.copyBytes);
    if (status === undefined || (needsCopy && !canCopy)) return `${enlarge}. ${see("freeSpace")}`;

    if (this.#isSuggested) return `${enlarge}, or free space in the store as described above.`;
    this.#isSuggested = true;
    if (advice?.step === "defragment" && canCopy) return `${advice.text} Run ${this.#defrag}.`;

    // The advice must not name a defragmentation for which there is no space.
    const start = advice?.step === "defragment" ? enlarge : `${this.#contents} ${enlarge}`;
    const discard = advice?.step === "delete" ? undefined : this.#describeDiscard(status);
    if (discard === undefined) return `${start}, or ${this.#deletion}`;
    return canCopy
      ? `${start}, or ${discard} and ${this.#defrag}.`
      : `${start}, or ${discard} and run doctor again.`;
  }

  /** @param status a member that is up to date. @returns the end of a sentence. */
  describeShrinking(status: Status): string {
    if (this.#isSuggested) return "free space as described above, and run doctor again.";
    this.#isSuggested = true;

    const discard = this.#describeDiscard(status);
    return discard === undefined ? this.#deletion : `${discard}, and run doctor again.`;
  }

  #hasSpaceFor(copyBytes: number): boolean {
    return this.#members
      .flatMap(({ status }) => status?.disks ?? [])
      .filter(({ directory }) => directory === "store")
      .every(({ availableBytes }) => fitsCopy(spaceRules, copyBytes, availableBytes));
  }

  #describeDiscard({ compactableRevision }: Status): string | undefined {
    if (compactableRevision === undefined) return undefined;
    const compaction = this.#commandText("compaction", `${compactableRevision}`, "--physical");
    return `discard the history of all keys with ${compaction}`;
  }

  get #contents(): string {
    return this.#advice?.text ?? `${this.#du} shows what fills the store.`;
  }

  get #deletion(): string {
    return `find keys to delete with ${this.#du}. Deleted keys become history, so run doctor again afterwards.`;
  }

  get #defrag(): string {
    return this.#commandText("defrag", "--cluster");
  }

  get #du(): string {
    return this.#commandText("du", "--depth", "2");
  }
}
