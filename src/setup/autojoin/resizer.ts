// Runs beside a member of `autojoin`, and removes the members that the wanted size excludes. It
// stops a member that does not belong to the recorded cluster.
import { setTimeout as sleep } from "node:timers/promises";
import { errorReason, type Json } from "../../pki/protocol.ts";
import { differ, idsIn } from "../../protocol/clusterIds.ts";
import { inspectDataDir } from "../../storage/directory/dataDir.ts";
import { RepeatedWarning } from "../../telemetry/repeatedWarning.ts";
import type { LocalMember } from "../localMember.ts";
import type { Reporter } from "../reporter.ts";
import { OtherClusterError, recordCluster, recordedCluster } from "./clusterRecord.ts";
import type { Group } from "./group.ts";
import type { Container } from "./nextStep.ts";

const firstCheckMs = 500;
const checkIntervalMs = 5_000;
/** The grace periods of the chart and the Compose file are longer. */
const leaveMsMax = 30_000;
const leaveRetryMs = 500;

export class Resizer {
  readonly #local: LocalMember;
  readonly #group: Group;
  readonly #reporter: Reporter;
  /** The ID of this container's recovery flags, if it has any. */
  readonly #recoveryId: string | undefined;
  /** The history ID is read once, with a quorum. It does not change while the member runs. */
  #historyId: string | undefined;
  #isRecoveryRecorded = false;
  #isOtherCluster = false;
  readonly #warning = new RepeatedWarning((message) => this.#reporter.warn(message));

  constructor({ local, group, recovery, reporter }: Container) {
    this.#recoveryId = recovery?.id;
    this.#reporter = reporter;
    this.#local = local;
    this.#group = group;
  }

  /** Runs until the process exits. */
  async run(): Promise<void> {
    for (let delayMs = firstCheckMs; ; delayMs = Math.min(2 * delayMs, checkIntervalMs)) {
      await sleep(delayMs, undefined, { ref: false });
      await this.check().then(
        () => this.#warning.succeeded(),
        (error) => this.#warn(error),
      );
    }
  }

  /**
   * Compares this member's cluster with the platform's records, and completes those.
   * @param listed a member list of this member.
   * @throws {OtherClusterError} after it has begun to stop the member.
   */
  async checkCluster(listed: Json): Promise<void> {
    const local = this.#local;
    const { platform, ordinal } = this.#group;

    // Without a quorum, a member that is catching up may report an earlier history.
    this.#historyId ??= await local.currentMembers().then(
      ({ historyId }) => historyId?.toString(),
      () => undefined,
    );
    const { historyId: earlier } = await local.record();
    const own = { clusterId: `${listed.clusterId}`, historyId: this.#historyId ?? earlier };

    const recorded = await recordedCluster(platform);
    // --force-new-cluster gives a member of the recorded cluster a new history.
    const before = { ...own, historyId: earlier ?? own.historyId };
    if (recorded && differ(recorded, own) && differ(recorded, before)) {
      this.#isOtherCluster = true;
      process.kill(process.pid, "SIGTERM");
      throw new OtherClusterError(platform, own, recorded);
    }

    if (recorded === undefined || (this.#historyId && this.#historyId !== recorded.historyId)) {
      await recordCluster(platform, own);
    }
    if (own.historyId !== earlier) await local.update({ historyId: own.historyId });

    // Recovery flags that a working cluster has seen must not apply to a later loss.
    if (ordinal > 0 || this.#historyId === undefined || this.#isRecoveryRecorded) return;
    await platform.write("recovered", this.#recoveryId);
    this.#isRecoveryRecorded = true;
  }

  /** Leaves the cluster if the container is stopped by a scale-down, and not for a restart. */
  async beforeStop(): Promise<void> {
    if (this.#isOtherCluster) return;

    const deadlineMs = performance.now() + leaveMsMax;
    try {
      while ((await this.#local.phase()) !== "removed") {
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
    const local = this.#local;
    const group = this.#group;
    // The size is read last, so that it is never older than a member that a scale-up added.
    const listed = await local.request("members").catch(() => undefined);
    if (listed === undefined) return;
    await this.checkCluster(listed);

    const size = await group.platform.size();
    if (isExcluded(group.ordinal, size)) {
      await local.request("leave");
      return;
    }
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
    if (found.kind !== "ours" || listed === undefined) return;

    const { historyId } = await this.#local.record();
    if (differ({ clusterId: found.marker.clusterId.toString(16), historyId }, idsIn(listed))) {
      return;
    }
    const ownIds = found.marker.members.map(({ id }) => id.toString(16));
    if (group.membersIn(listed).some(({ id }) => ownIds.includes(id))) return;

    this.#reporter.warn(
      "this member was removed from the cluster; it joins again at the next start",
    );
    await this.#local.update({ removed: true });
    process.kill(process.pid, "SIGTERM");
  }

  #warn(error: unknown): void {
    const effect = this.#isOtherCluster ? "stopping" : "cannot adjust the membership yet";
    this.#warning.failed(`${effect}: ${errorReason(error)}`);
  }
}

/** A size of 0 stops the cluster and keeps its membership. */
const isExcluded = (ordinal: number, size: number): boolean => size > 0 && ordinal >= size;
