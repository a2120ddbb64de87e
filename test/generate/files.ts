// The committed files that are generated from other source files.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/paths.ts";
import { benchReference } from "./benchReference.ts";
import { capacityReference } from "./capacityReference.ts";
import { commandReference } from "./commandReference.ts";
import { describeProtos } from "./descriptors.ts";
import { flagReference } from "./flagReference.ts";
import { metricsReference } from "./metricsReference.ts";
import { peerProtocolPage } from "./peerProtocolPage.ts";

/** A chart can read only its own files. */
const chartAlerts = (): string =>
  `# Generated from .deploy/alerts.yml by \`npm run generate\`. Do not edit.\n${readFileSync(join(projectRoot, ".deploy/alerts.yml"), "utf8")}`;

/** The function that returns each file's text, by path. */
export const generatedFiles: Readonly<Record<string, () => string | Promise<string>>> = {
  "src/protocol/proto/generatedDescriptors.ts": describeProtos,
  "src/docs/reference/flags.md": flagReference,
  "src/docs/reference/commands.md": commandReference,
  "src/docs/reference/bench-commands.md": benchReference,
  "src/docs/reference/capacity.md": capacityReference,
  "src/docs/reference/metrics.md": metricsReference,
  "src/docs/internals/peer-protocol.md": peerProtocolPage,
  ".deploy/helm/quorlet/files/alerts.yml": chartAlerts,
};
