// What a first put costs in a new process: the CPU of a program with one member in memory, and the time of the command
// compared with `node -e 0`. Medians of runs in turn, with cached bytecode and without.
//   npm run build && node .build/bench/micro/firstPut.js [runs]
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { Cluster } from "../../src/quorlet.ts";

const bundle = new URL("../../bundle/", import.meta.url);
const program = `
  import { Cluster } from "${bundle}quorlet.js";
  const cluster = await Cluster.start({ members: 1 });
  await cluster.client().put("a", "b");
  const { user, system } = process.cpuUsage();
  console.log((user + system) / 1000);
  await cluster.close();`;

/** No other variable is passed on: NODE_EXTRA_CA_CERTS alone triples the start of Node 20. */
function run(args: readonly string[], env = {}): { readonly said: string; readonly ms: number } {
  const startMs = performance.now();
  const said = execFileSync(process.execPath, args, { env, encoding: "utf8" });
  return { said, ms: performance.now() - startMs };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const runs = Number(process.argv[2] ?? 21);
  await using cluster = await Cluster.start({ members: 1 });
  const put = [
    fileURLToPath(`${bundle}main.js`),
    "put",
    "a",
    "b",
    `--endpoints=${cluster.endpoints}`,
  ];
  const embed = ["--input-type=module", "-e", program];
  const uncached = { NODE_DISABLE_COMPILE_CACHE: "1" };
  const rows = Object.entries({
    "node -e 0": () => run(["-e", "0"]).ms,
    "quorlet put": () => run(put).ms,
    "quorlet put, no cache": () => run(put, uncached).ms,
    "CPU of a member": () => Number(run(embed).said),
    "CPU of a member, no cache": () => Number(run(embed, uncached).said),
  });
  const rounds = Array.from({ length: runs }, () => rows.map(([, measure]) => measure()));
  for (const [i, [name]] of rows.entries()) {
    const ms = rounds.map((round) => round[i] ?? 0).sort((a, b) => a - b)[runs >> 1];
    console.log(`${name.padEnd(28)}${ms?.toFixed(1)} ms`);
  }
}
