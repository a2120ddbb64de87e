// Runs beside a member of `autojoin`, and removes the members that the wanted size excludes.
import { setTimeout as sleep } from "node:timers/promises";
import { type Json, reasonOf } from "../../../server/enrollment/protocol.ts";
import { inspectDataDir } from "../../../storage/directory/dataDir.ts";
import { printWarning } from "../../serve/print.ts";
import type { LocalMember } from "../localMember.ts";
import type { Group } from "./group.ts";

const checkIntervalMs = 5_000;
/** The grace periods of the chart and the Compose file are longer. */
const leaveMsMax = 30_000;
const leaveRetryMs = 500;

/** @returns the member list, with every change that was committed before the call. */
export async function currentMembers(local: LocalMember): Promise<Json> {
  // Unlike `health`, this request needs a quorum but succeeds during an alarm.
  await local.request("token-list");
  return local.request("members");
}

export class Resizer {
  readonly #local: LocalMember;
  readonly #group: Group;
  #isMarked = false;
  #lastWarning = "";

  constructor(local: LocalMember, group: Group) {
    this.#local = local;
    this.#group = group;
  }

  /** Runs until the process exits. */
  async run(): Promise<void> {
    for (;;) {
      await sleep(checkIntervalMs, undefined, { ref: false });
      await this.check().then(
        () => {
          this.#lastWarning = "";
        },
        (error) => this.#warn(error),
      );
    }
  }

  async markCreated(): Promise<void> {
    if (!this.#isMarked) await this.#group.platform.markCreated();
    this.#isMarked = true;
  }

  /** Leaves the cluster if the container is stopped by a scale-down, and not for a restart. */
  async beforeStop(): Promise<void> {
    const deadlineMs = performance.now() + leaveMsMax;
    try {
      while (!(await this.#local.record()).removed) {
        if (performance.now() > deadlineMs) return;
        if (!isExcluded(this.#group.ordinal, await this.#group.platform.size())) return;
        await this.#local.request("leave").catch((error) => this.#warn(error));
        await sleep(leaveRetryMs);
      }
      await this.#local.pki.deleteSecrets();
    } catch (error) {
      this.#warn(error);
    }
  }

  async check(): Promise<void> {
    const [local, group] = [this.#local, this.#group];
    // The size is read last, so that it is never older than a member that a scale-up added.
    const listed = await local.request("members").catch(() => undefined);
    if (listed === undefined) return;
    if ((await local.record()).hasServed) await this.markCreated();
    const size = await group.platform.size();
    if (isExcluded(group.ordinal, size)) return void (await local.request("leave"));
    await local.request("health").catch(() => this.#stopIfRemoved(size));
    const errors: unknown[] = [];
    for (const { id, ordinal } of group.membersIn(listed)) {
      // The size may have changed during an earlier removal.
      if (!isExcluded(ordinal, size) || !isExcluded(ordinal, await group.platform.size())) continue;
      // A running member is rejected here. It removes itself after the stopped members are removed.
      await local.request("remove-stopped", { id }).catch((error) => errors.push(error));
    }
    if (errors.length > 0) throw new AggregateError(errors);
  }

  /** Peers cannot report a removal to a member whose CAs they no longer trust. */
  async #stopIfRemoved(size: number): Promise<void> {
    const group = this.#group;
    const found = await inspectDataDir(this.#local.dataDir);
    const asked = group.others(size).map((host) => group.coordination.ask(host, "members"));
    const listed = await Promise.any(asked).catch(() => undefined);
    if (found.kind !== "ours" || listed?.clusterId !== found.marker.clusterId.toString(16)) return;
    const ownIds = found.marker.members.map(({ id }) => id.toString(16));
    if (group.membersIn(listed).some(({ id }) => ownIds.includes(id))) return;
    printWarning("this member was removed from the cluster; it joins again at the next start");
    await this.#local.update({ removed: true });
    process.kill(process.pid, "SIGTERM");
  }

  #warn(error: unknown): void {
    const warning = `cannot adjust the membership yet: ${reasonOf(error)}`;
    if (warning !== this.#lastWarning) printWarning(warning);
    this.#lastWarning = warning;
  }
}

/** A size of 0 stops the cluster and keeps its membership. */
const isExcluded = (ordinal: number, size: number): boolean => size > 0 && ordinal >= size;
