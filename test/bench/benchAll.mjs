// Runs the benchmark several times in one process. Arguments: its entry file, and the runs as JSON.
const [, , cli, runs] = process.argv;
const { runBenchCommand } = await import(cli);
for (const args of JSON.parse(runs)) await runBenchCommand(args);
