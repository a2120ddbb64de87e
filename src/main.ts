#!/usr/bin/env node
// Entry point of the process. It runs either a client command or a server, and loads only the
// modules for it, since scripts wait for every call.
import { clientLine } from "./cli/clientLine.ts";

// Without a listener, SIGUSR1 starts Node's debugger, which any local user can attach to.
process.on("SIGUSR1", () => {});

// `quorlet help COMMAND` means `quorlet COMMAND --help`. Flags and `--` are dropped, because they
// could turn `--help` into an argument and run the command.
const argv = [...process.argv];
if (argv[2] === "help" && clientLine(argv) === undefined) {
  const words = argv.splice(2).slice(1, 3);
  argv.push(...words.filter((word) => !word.startsWith("-")), "--help");
}

const line = clientLine(argv);
if (line !== undefined) {
  const { runInProcess } = await import("./cli/process.ts");
  await runInProcess(line);
} else {
  const { runServer } = await import("./cli/serve/server.ts");
  await runServer(argv.slice(2));
}
