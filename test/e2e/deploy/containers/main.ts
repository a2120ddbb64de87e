// npm run test:containers: runs the container guides on a Docker engine and a Kubernetes cluster.
import { test } from "node:test";
import { checkChart } from "./chart.ts";
import { checkCompose, checkPlainCompose, inProject } from "./compose.ts";
import { checkImage } from "./image.ts";
import { Namespace } from "./namespace.ts";
import { readOptions } from "./options.ts";
import { checkRestarts, checkUpgrade } from "./plannedWork.ts";

const options = readOptions(process.argv.slice(2));
const { only, dockerHost, kubeContext, previous } = options;
const noDocker = dockerHost === undefined && "needs --docker-host";
const noCluster = kubeContext === undefined && "needs --kube-context";
const noPrevious = previous === undefined && "needs --previous-image and --previous-chart";

for (const [name, skip, check] of [
  ["image", noDocker, () => checkImage(options)],
  ["compose", noDocker, () => inProject(options, "compose.tls.yml", checkCompose)],
  ["compose-plain", noDocker, () => inProject(options, "compose.yml", checkPlainCompose)],
  ["restarts", noCluster, () => Namespace.use(options, checkRestarts)],
  ["upgrade", noCluster || noPrevious, () => Namespace.use(options, checkUpgrade)],
  ["chart", noCluster, () => Namespace.use(options, checkChart)],
] as const) {
  if (only.length === 0 || only.includes(name)) test(name, { skip }, check);
}
