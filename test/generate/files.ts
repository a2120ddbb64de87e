// The committed files that are generated from other source files.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/paths.ts";
import { adminReference, clientReference, clusterReference } from "./api/apiReference.ts";
import { benchReference } from "./benchReference.ts";
import { capacityReference } from "./capacityReference.ts";
import { commandReference } from "./commandReference.ts";
import { describeProtos } from "./descriptors.ts";
import { figureFiles } from "./figures/pages.ts";
import { flagReference } from "./flagReference.ts";
import { metricsReference } from "./metricsReference.ts";
import { peerProtocolPage } from "./peerProtocolPage.ts";
import { wrapProse } from "./wrap.ts";

/** A chart can read only its own files. */
const chartAlerts = (): string =>
  `# Generated from .deploy/alerts.yml by \`npm run generate\`. Do not edit.\n${readFileSync(join(projectRoot, ".deploy/alerts.yml"), "utf8")}`;

type Generate = () => string | Promise<string>;

function wrapped(generate: Generate): Generate {
  return async () => wrapProse(await generate());
}

/** The function that returns each file's text, by path. */
export const generatedFiles: Readonly<Record<string, Generate>> = {
  "src/protocol/proto/generatedDescriptors.ts": describeProtos,
  "src/docs/reference/flags.md": wrapped(flagReference),
  "src/docs/reference/commands.md": wrapped(commandReference),
  "src/docs/reference/bench-commands.md": wrapped(benchReference),
  "src/docs/reference/capacity.md": wrapped(capacityReference),
  "src/docs/reference/client-api.md": wrapped(clientReference),
  "src/docs/reference/admin-api.md": wrapped(adminReference),
  "src/docs/reference/cluster-api.md": wrapped(clusterReference),
  "src/docs/reference/metrics.md": wrapped(metricsReference),
  "src/docs/internals/peer-protocol.md": peerProtocolPage,
  ".deploy/helm/quorlet/files/alerts.yml": chartAlerts,
  ...figureFiles,
};
