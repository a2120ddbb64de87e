// How the log, the dashboard and `doctor` describe histories of one cluster that all accept writes.

export const historyOrigins = ["empty", "import", "restore", "conversion", "force"] as const;
export type HistoryOrigin = (typeof historyOrigins)[number];

/** A longer list of members is shortened, so that a handshake fits into the buffers of proxies. */
export const memberNamesLengthMax = 200;
/** The same for the running members. Those that do not fit are reported as unknown. */
export const runningLengthMax = 800;

export type RunningMember = {
  readonly name: string;
  /** Its first client URL, or its first peer URL if it has none. */
  readonly url: string;
};

/** One side of a conflict. Releases before 0.12.0 reveal only a part of it. */
export type ServingHistory = {
  /** The names in its member list, separated by commas. Some may run on the other side. */
  readonly members: string;
  /** The members that are known to run on this side. Releases up to 0.12.0 do not report them. */
  readonly running?: readonly RunningMember[] | undefined;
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
  'Stop the clients, and save each side with "quorlet snapshot save FILE --endpoints URL --allow-stale", because each may have the only copy of some writes. To keep either side, stop the members that run on the other, and keep them from starting. Do not go by a member list, which may name hosts of both sides: "quorlet doctor --endpoints URL" shows the history at a URL. Then move the data directories of the stopped members aside, and add their hosts as new members. See "Two histories accept writes" in the recovery guide';

/** A query string of names and URLs, for a header. */
export function formatRunningMembers(running: readonly RunningMember[]): string {
  return new URLSearchParams(
    running.map(({ name, url }): [string, string] => [name, url]),
  ).toString();
}

/** @returns undefined if the text is missing, empty or too long. */
export function parseRunningMembers(text: unknown): readonly RunningMember[] | undefined {
  if (typeof text !== "string" || text === "" || text.length > runningLengthMax) return undefined;
  return [...new URLSearchParams(text)].map(([name, url]) => ({ name, url }));
}

/** Combines the reports of several members, and keeps the highest revision of each side. */
export function distinctHistories(reports: readonly ServingHistory[]): readonly ServingHistory[] {
  const sides = new Map<string, ServingHistory>();
  for (const report of reports) {
    // Hosts that have returned to an earlier membership keep their history ID.
    const key = `${report.historyId} ${report.members}`;
    const earlier = sides.get(key) ?? report;
    const newest = (report.revision ?? 0) >= (earlier.revision ?? 0) ? report : earlier;

    const all = [...(earlier.running ?? []), ...(report.running ?? [])];
    const running = [...new Map(all.map((member) => [member.name, member])).values()];
    running.sort((a, b) => (a.name < b.name ? -1 : 1));
    sides.set(key, { ...newest, running: running.length > 0 ? running : undefined });
  }
  return [...sides.values()];
}

export function describeHistory({ running, historyId, origin, revision }: ServingHistory): string {
  const facts = [`history ${historyId}`];
  if (origin !== undefined) facts.push(originTexts[origin]);
  if (revision !== undefined) facts.push(`revision ${revision}`);
  if (running === undefined) return `unknown members (${facts.join(", ")})`;

  const names = running.map(({ name }) => name).join(", ");
  return `${names} (${facts.join(", ")}) at ${running.map(({ url }) => url).join(", ")}`;
}

/** @returns undefined if there are no reports. */
export function describeConflict(reports: readonly ServingHistory[]): string | undefined {
  if (reports.length === 0) return undefined;

  const sides = distinctHistories(reports);
  const conflict = `Different histories of this cluster accept writes, and do not share them: one with ${sides.map(describeHistory).join(", and one with ")}.`;

  const located = sides.flatMap(({ running = [] }) => running.map(({ name }) => name));
  const listed = new Set(sides.flatMap(({ members }) => members.split(", ")));
  const others = [...listed].filter((name) => !located.includes(name));
  if (others.length === 0) return conflict;
  return `${conflict} It is unknown on which side, if any, these members run: ${others.join(", ")}.`;
}
