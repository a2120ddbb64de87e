// `quorlet ca`: rotates the certificate authorities and reports the progress.

import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../../base/startError.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { errorReason, type Json, listOf } from "../../pki/protocol.ts";
import { Phase } from "../../pki/trustState.ts";
import type { RotationStatus, Unconfirmed } from "../../server/enrollment/trustController.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import { isFinal } from "../../setup/request.ts";
import { printInfo, printWarning } from "../output/print.ts";
import type { SetupLine } from "./setupLine.ts";

const pollMs = 250;

export const unreachableIn = (json: Json): readonly string[] =>
  listOf(json.unreachable).map(String);

async function fetchStatus(local: LocalMember, request: Json = {}): Promise<RotationStatus> {
  const json = await local.request("ca-status", request);
  return {
    unreachable: unreachableIn(json),
    generation: Number(json.generation),
    phase: Number(json.phase),
    overlapMs: Number(json.overlapMs),
    overlapEndsMs: Number(json.overlapEndsMs ?? 0),
    isExposed: json.isExposed === true,
  };
}

/** Whether the overlap has passed, but the members have yet to end it. */
const isDue = ({ phase, overlapEndsMs }: RotationStatus): boolean =>
  phase === Phase.overlap && Number(overlapEndsMs) <= Date.now();

export async function rotateAuthorities(local: LocalMember, line: SetupLine<"ca">): Promise<void> {
  const overlapMs = line.settings.lifetimeMs("overlap", 0);
  const deadlineMs = performance.now() + line.settings.lifetimeMs("timeout");

  // This member may have missed the end of the last rotation.
  let status = await fetchStatus(local, { needsMajority: true });
  if (status.phase === Phase.overlap) {
    // Repeating the command of an interrupted rotation is not an error.
    const hasOtherOverlap = line.settings.isSet("overlap") && overlapMs !== status.overlapMs;
    if (status.isExposed || hasOtherOverlap || isDue(status)) {
      throw new StartError(`the last rotation is not finished.\n${describe(local, status)}`);
    }
    return printInfo(`No new rotation was started.\n${describe(local, status)}`);
  }

  if (status.phase < Phase.overlap) printInfo("Resuming the last rotation, with its overlap.");
  else await local.request("ca-rotate", { overlapMs });

  let report = "";
  do {
    try {
      status = await fetchStatus(local);
      if (status.phase >= Phase.overlap && !isDue(status)) {
        return printInfo(describe(local, status));
      }

      const previous = report;
      report = obstacles(status).join("\n");
      const hasChanged = report !== previous && report !== "";
      if (hasChanged && performance.now() < deadlineMs) printWarning(report);
    } catch (error) {
      // The member closes this command's connection when it retires the old peer CA.
      if (isFinal(error)) throw error;
      report = errorReason(error);
    }
    await sleep(pollMs);
  } while (performance.now() < deadlineMs);

  throw new StartError(
    `the rotation is not complete, and the old CAs are still accepted.\n${report}\nIt continues automatically. To check it, run:\n  ${command(local, "status")}`,
  );
}

export async function finishRotation(local: LocalMember): Promise<void> {
  await local.request("ca-finish");
  const status = await fetchStatus(local);
  if (status.phase !== Phase.complete) throw new StartError(describe(local, status));
  printInfo(describe(local, status));
}

export async function printAuthorities(local: LocalMember): Promise<void> {
  printInfo(describe(local, await fetchStatus(local)));
}

const command = ({ dataDir }: LocalMember, name: string): string =>
  `quorlet ca ${name} --data-dir ${shellWord(dataDir)}`;

const obstacles = ({ unreachable }: Unconfirmed): readonly string[] =>
  unreachable.map((name) => `Member ${name} does not respond: start it or remove it.`);

function describe(local: LocalMember, status: RotationStatus): string {
  const { generation, phase, overlapEndsMs = 0, isExposed } = status;
  const lines: string[] = [];
  if (phase < Phase.overlap) {
    lines.push(`The rotation to CA generation ${generation} waits for all members to confirm it.`);
  } else if (phase === Phase.overlap) {
    lines.push(
      `The members use CA generation ${generation}. Old peer keys and join tokens are rejected.`,
      `The old client CA is accepted until ${new Date(overlapEndsMs).toISOString()}.`,
      "Run quorlet credentials renew on each client before then, unless it runs as a",
      "daemon there. To end the overlap now:",
      `  ${command(local, "finish")}`,
    );
  } else {
    lines.push(`The cluster accepts only CA generation ${generation}.`);
  }

  lines.push(...obstacles(status));
  if (isExposed) {
    lines.push(
      "A removed member may have the current CA keys.",
      `Unless its disk was erased, run${phase === Phase.complete ? "" : " after the overlap"}:`,
      `  ${command(local, "rotate")}`,
    );
  }
  return lines.join("\n");
}
