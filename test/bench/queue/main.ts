// Measures the typed client's queue with one member, behind a link with 5 ms in each direction.
//
//   npm run build && node test/bench/queue/main.ts [DIRECTORY_OF_ETCD]
//
// Each worker finishes its job at once, with one further write.
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { quorlet, requireEtcd } from "../../../bench/harness/programs.ts";
import { DelayProxy } from "../../../bench/harness/proxy.ts";
import { type Client, connect, op } from "../../../src/client.ts";

const delayMs = 5;
const runMs = 2_000;
const manyJobs = 100_000;
const fewJobs = 2_000;

const [etcd] = process.argv.slice(2);
const program = etcd === undefined ? quorlet : requireEtcd(etcd);
await using cluster = await ProcessCluster.start({ program, members: 1 });
const port = Number(cluster.endpoint.split(":")[1]);
await using proxy = await DelayProxy.start({ listenPort: 0, port, delayMs });
using nearby = connect(cluster.endpoint);

async function fill(name: string, count: number): Promise<void> {
  const queue = nearby.queue(name);
  await Promise.all(Array.from({ length: count }, (_, at) => queue.push(`${at}`)));
}

/** @returns the jobs per second. */
async function serve(name: string, workers: readonly Client[]): Promise<number> {
  const startMs = performance.now();
  let count = 0;

  const work = async (client: Client): Promise<void> => {
    for await (const job of client.queue(name)) {
      await job.done(op.put(`results/${job.value}`, ""));
      count++;
      if (performance.now() - startMs > runMs) break;
    }
  };
  await Promise.all(workers.map(work));
  return Math.round((count * 1_000) / (performance.now() - startMs));
}

/** Deletes the first jobs, which leaves the same deleted keys in the history as finishing them. */
async function skip(name: string, count: number): Promise<void> {
  const prefix = `${name}/jobs/`;
  const { pairs } = await nearby.getAll({ prefix }, { limit: count, keysOnly: true });
  await nearby.delete({ from: prefix, to: pairs.at(-1)?.key ?? prefix });
  await (await nearby.queue(name).take()).done();
}

const clients = Array.from({ length: 16 }, () => connect(`127.0.0.1:${proxy.port}`));
const [first = nearby] = clients;
const sharing = clients.map(() => first);

async function report(title: string, name: string, workers: readonly Client[]): Promise<void> {
  console.log(`${title}: ${await serve(name, workers)} jobs/s`);
}

await fill("warm-up", fewJobs);
await serve("warm-up", clients);

for (const count of [1, 4, 16]) {
  await fill(`${count}`, fewJobs);
  await report(`${count} workers with a client each`, `${count}`, clients.slice(0, count));
}
await fill("shared", fewJobs);
await report("16 workers in one client", "shared", sharing);

await fill("long", manyJobs + 3 * fewJobs);
await report("1 worker, 100,000 waiting jobs", "long", [first]);
await report("16 workers, 100,000 waiting jobs", "long", clients);
await skip("long", manyJobs);
await report("1 worker, 100,000 deleted jobs", "long", [first]);
await report("16 workers, 100,000 deleted jobs", "long", clients);

for (const client of clients) client.close();
