// Entry point of `npm run bench`, which is the same as `quorlet bench`.
import { runBenchCommand } from "./cli.ts";

await runBenchCommand(process.argv.slice(2));
