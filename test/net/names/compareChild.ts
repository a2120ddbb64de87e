// Prints the results of `dns.lookup`, of our resolver and of its helper process in one setup.
import { ADDRCONFIG } from "node:dns";
import { lookup } from "node:dns/promises";
import { lookUpInHelper } from "../../../src/net/lookupHelper.ts";
import { resolveName } from "../../../src/net/nameResolver.ts";
import { setUpHost } from "./nameHost.ts";
import { setups } from "./setups.ts";

const [directory = "", title = ""] = process.argv.slice(2);
const setup = setups[title];
if (setup === undefined) throw new Error(`there is no setup "${title}"`);
await setUpHost(setup, directory);

const keepAlive = setInterval(() => {}, 1_000);
const options = { all: true, hints: ADDRCONFIG } as const;
const lookups = [
  lookup(setup.name, options),
  resolveName(setup.name),
  lookUpInHelper(setup.name, options),
];
const [system, ours, helper] = await Promise.all(
  lookups.map((result) => result.catch((error) => ({ ...error, message: error.message }))),
);
clearInterval(keepAlive);

console.log(`result ${JSON.stringify({ system, ours, helper })}`);
