// Takes the place of the bundle's main.js (support/paths.ts), so that a test that starts
// `node main.js` gets the executable in the empty root, with the same process ID.
import { basename, join } from "node:path";

const [, started, ...args] = process.argv;
const name = /^etcd(ctl|utl)?$/.exec(basename(started))?.[0] ?? "quorlet";
const enter = join(import.meta.dirname, "enter");
process.execve(enter, [enter, name, ...args], process.env);
