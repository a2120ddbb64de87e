// `npm start`: builds, then runs the server in this process. Ctrl-C reaches it, but a signal that
// is sent only to npm may end at the shell in which npm runs this script.
import { spawnSync } from "node:child_process";

const { status } = spawnSync(process.execPath, [".config/build.mjs"], { stdio: "inherit" });
if (status !== 0) process.exit(status ?? 1);
// Stack traces refer to source lines, also in worker threads.
process.setSourceMapsEnabled(true);
await import(new URL("../.build/bundle/main.js", import.meta.url).href);
