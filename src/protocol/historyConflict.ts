// How the log, the dashboard and `doctor` describe histories of one cluster that all accept writes.

export const historyOrigins = ["empty", "import", "restore", "conversion", "force"] as const;
export type HistoryOrigin = (typeof historyOrigins)[number];

/** A longer list of members is shortened, so that a handshake fits into the buffers of proxies. */
export const memberNamesLengthMax = 200;

/** One side of a conflict. Releases before 0.12.0 reveal only a part of it. */
export type ServingHistory = {
  /** The names of its members, separated by commas. */
  readonly members: string;
  readonly historyId: string;
  readonly origin: HistoryOrigin | undefined;
  readonly revision: number | undefined;
};

const originTexts: Readonly<Record<HistoryOrigin, string>> = {
  empty: "began empty",
  import: "began with an import",
  restore: "began with a restore",
  conversion: "began with a conversion",
  force: "began with --force-new-cluster",
};

export const conflictRemedy =
  'Stop the clients, and save each side with "quorlet snapshot save FILE --endpoints URL", because each may have the only copy of some writes. To keep either side, stop all members of the other and keep them from starting. Then move their data directories aside, and add their hosts as new members. See "Two histories accept writes" in the recovery guide';

/** Combines the reports of several members, and keeps the highest revision of each side. */
export function distinctHistories(reports: readonly ServingHistory[]): readonly ServingHistory[] {
  const sides = new Map<string, ServingHistory>();
  for (const report of reports) {
    // Hosts that have returned to an earlier membership keep their history ID.
    const key = `${report.historyId} ${report.members}`;
    if ((report.revision ?? 0) >= (sides.get(key)?.revision ?? 0)) sides.set(key, report);
  }
  return [...sides.values()];
}

export function describeHistory({ members, historyId, origin, revision }: ServingHistory): string {
  const facts = [`history ${historyId}`];
  if (origin !== undefined) facts.push(originTexts[origin]);
  if (revision !== undefined) facts.push(`revision ${revision}`);
  return `${members} (${facts.join(", ")})`;
}

/** @returns undefined if there are no reports. */
export function describeConflict(reports: readonly ServingHistory[]): string | undefined {
  if (reports.length === 0) return undefined;

  const sides = distinctHistories(reports).map(describeHistory).join(", and one with ");
  return `Different histories of this cluster accept writes, and do not share them: one with ${sides}.`;
}
