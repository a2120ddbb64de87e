// Generates the manual's list of metrics from the pages that a member and a backup serve.
import { metricsPage } from "../../src/backup/metrics.ts";
import { fullMetricsPages } from "./fullMetricsPages.ts";
import { blocks, code, codeList, plain, table } from "./markdown.ts";

const head = `# Metrics

This page is generated from the output of \`/metrics\`.
[Operations](../guide/operations.md#monitoring) explains how to scrape it.

A member omits a metric while it has nothing to report, such as an alarm or a snapshot transfer.
\`grpc_server_handling_seconds\` requires \`--metrics extensive\`, and the \`process_\` and \`os_\`
metrics require Linux, except for the resident memory. Sampling for
\`quorlet_event_loop_delay_seconds\` starts with the first scrape, which reports zero, and stops
five minutes after the last one.
`;

/**
 * Metrics that etcd does not keep stable, and the standard ones of other libraries, are only
 * listed.
 */
const listedNames =
  /^(etcd_debugging|etcd_network_snapshot|etcd_snap|grpc|go|os|process|promhttp)_/;

/** Any other metric of a member belongs to the first section that matches its name. */
const sections: readonly (readonly [title: string, names: RegExp])[] = [
  ["Quorlet's own metrics", /^quorlet_/],
  ["Server", /^etcd_(server|cluster)_/],
  ["Network", /^etcd_network_/],
  ["Storage", /./],
];

interface Metric {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labels: readonly string[];
}

/** @returns each metric once, ordered by name. */
function metricsIn(pages: string): readonly Metric[] {
  const families = pages.matchAll(/^# HELP (\w+) (.*)\n# TYPE \1 (\w+)\n((?:[^#].*\n)*)/gm);
  const metrics = [...families].map(([, name = "", help = "", type = "", samples = ""]) => {
    const labels = new Set(samples.match(/(?<=[{,])\w+(?==")/g));
    labels.delete("le");
    return [name, { name, type, help, labels: [...labels] }] as const;
  });
  return [...new Map(metrics).values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

const metricTable = (metrics: readonly Metric[]): string =>
  table(
    ["Metric and labels", "Type", "Description"],
    metrics.map(({ name, type, labels, help }) => [
      code(labels.length === 0 ? name : `${name}{${labels.join(",")}}`),
      type,
      plain(help),
    ]),
  );

export function metricsReference(): string {
  const ofMember = metricsIn(fullMetricsPages());
  const listed = ofMember.map(({ name }) => name).filter((name) => listedNames.test(name));
  const titleOf = ({ name }: Metric): string | undefined =>
    listed.includes(name) ? undefined : sections.find(([, names]) => names.test(name))?.[0];
  const ofBackup = metricsPage({
    state: "active",
    revision: 0,
    revisionTimeMs: 0,
    ageMs: 0,
    snapshotTimeMs: 0,
    oldestTimeMs: 0,
    heldPeriods: 0,
    clockSteps: 0,
    gaps: 0,
    failures: 0,
  });
  return blocks(
    head,
    ...sections.flatMap(([title]) => [
      `## ${title}`,
      metricTable(ofMember.filter((metric) => titleOf(metric) === title)),
    ]),
    "## Other metrics of etcd",
    "The `# HELP` lines of `/metrics` describe these. The `go_` metrics report the nearest equivalent in Node.",
    codeList(listed).replaceAll(", ", ",\n"),
    "## Backup",
    "`quorlet backup run` serves these with `--listen-metrics-urls`. The [backup reference](backup.md#metrics) has the details.",
    metricTable(metricsIn(ofBackup)),
  );
}
