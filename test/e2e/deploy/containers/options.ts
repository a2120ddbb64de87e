// The command line of `npm run test:containers`.
import { resolve } from "node:path";
import { parseArgs } from "node:util";

const usage = `Usage: npm run test:containers -- [TEST...] --image NAME:TAG [OPTION...]

The tests are image, compose, compose-plain, restarts, upgrade and chart. Each
has its own containers or namespace, and deletes them afterwards.

  --image NAME:TAG           the image of this checkout, which the engine and
                             the nodes must have or be able to pull
  --docker-host URL          an engine on this machine, such as
                             unix:///var/run/docker.sock; ports 2379, 22379
                             and 32379 must be free
  --kube-context NAME        a test cluster with three worker nodes and a
                             default storage class; a node will be cordoned
  --previous-image NAME:TAG  the image of the previous release
  --previous-chart DIR       the chart of the previous release
  --stop-node COMMAND        powers off the worker node $1
  --start-node COMMAND       starts that node again
  --slowest-ms N             the limit for a request during planned work (500)

The Kubernetes tests need kubectl, Helm 4, and Go 1.27 or later.`;

const testNames = ["image", "compose", "compose-plain", "restarts", "upgrade", "chart"];

export interface Options {
  /** Empty for all tests. */
  readonly only: readonly string[];
  readonly image: string;
  readonly dockerHost: string | undefined;
  readonly kubeContext: string | undefined;
  readonly previous: { readonly image: string; readonly chart: string } | undefined;
  readonly nodeCommands: { readonly stop: string; readonly start: string } | undefined;
  readonly slowestMs: number;
}

function fail(problem: string): never {
  console.error(`${problem}\n\n${usage}`);
  process.exit(2);
}

export function readOptions(args: string[]): Options {
  const text = { type: "string" } as const;
  const options = {
    image: text,
    "docker-host": text,
    "kube-context": text,
    "previous-image": text,
    "previous-chart": text,
    "stop-node": text,
    "start-node": text,
    "slowest-ms": text,
  };
  const parse = () => {
    try {
      return parseArgs({ args, options, allowPositionals: true });
    } catch (error) {
      return fail(`${error}`);
    }
  };
  const { values, positionals: only } = parse();
  const { image, "docker-host": dockerHost, "kube-context": kubeContext } = values;
  const { "previous-image": previousImage, "previous-chart": chart } = values;
  const { "stop-node": stop, "start-node": start, "slowest-ms": slowestMs = "500" } = values;
  const hasTag = (name: string): boolean => /:[\w.-]+$/.test(name);
  for (const name of only) {
    if (!testNames.includes(name)) fail(`There is no test "${name}".`);
  }
  if (!image || !hasTag(image)) fail("--image must name an image and its tag.");
  if (previousImage && !hasTag(previousImage)) fail("--previous-image must have a tag.");
  if (!dockerHost && !kubeContext) fail("--docker-host or --kube-context is required.");
  if (!previousImage !== !chart) fail("--previous-image and --previous-chart require each other.");
  if (!stop !== !start) fail("--stop-node and --start-node require each other.");
  if (!(Number(slowestMs) > 0)) fail(`--slowest-ms must be positive, but is "${slowestMs}".`);
  return {
    only,
    image,
    // An empty value would select the current context.
    dockerHost: dockerHost || undefined,
    kubeContext: kubeContext || undefined,
    previous: previousImage && chart ? { image: previousImage, chart: resolve(chart) } : undefined,
    nodeCommands: stop && start ? { stop, start } : undefined,
    slowestMs: Number(slowestMs),
  };
}
