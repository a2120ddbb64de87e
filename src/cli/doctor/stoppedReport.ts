// Formats the diagnosis of a member that is not running.

import type { StoppedDiagnosis } from "../../admin/doctor/stopped.ts";
import { alignedLines } from "../../admin/text/columns.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { phaseDescriptions } from "../../setup/phase.ts";
import type { StoppedDirectory, StoppedMember } from "../../setup/stoppedDirectory.ts";
import type { Report } from "../output/report.ts";
import { problemLines } from "./report.ts";

export function stoppedReport({ directory, problems, notes }: StoppedDiagnosis): Report {
  return {
    simple: () => [...stateLines(directory), ...problemLines(problems, notes)],
    json: () => ({ isRunning: false, ...directory, problems, notes, skipped: [] }),
  };
}

function stateLines({ phase, clusterId, members }: StoppedDirectory): readonly string[] {
  const rows: (readonly string[])[] = [["Phase:", `${phase} (${phaseDescriptions[phase]})`]];
  if (clusterId !== undefined) rows.push(["Cluster ID:", clusterId]);
  rows.push(...members.flatMap(memberRows));
  return alignedLines(rows).map((line) => escapeControls(line).trimEnd());
}

function memberRows(member: StoppedMember): readonly (readonly string[])[] {
  const { name, id, logDirectory, historyId, lastEntry, revision, storeRevision, faults } = member;
  const missing = faults.length > 0 ? "unknown" : "none";
  const inStore =
    storeRevision === undefined || storeRevision === revision
      ? ""
      : ` (the store alone has ${storeRevision})`;

  return [
    ["", ""],
    ["Member:", `${name} (${id})`],
    ["Log:", logDirectory],
    ["History ID:", historyId ?? missing],
    ["Last log entry:", lastEntry ? `term ${lastEntry.term}, index ${lastEntry.index}` : missing],
    ["Revision:", `${revision ?? missing}${inStore}`],
  ];
}
