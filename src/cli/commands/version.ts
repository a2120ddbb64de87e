// The command version: prints the versions of the tool and of the API.
import { etcdVersion } from "../../base/etcdVersion.ts";
import { verb } from "../command.ts";

export const version = verb({}, async ({ tool, world }) => {
  const api = etcdVersion.split(".").slice(0, 2).join(".");
  world.write(`${tool} version: ${etcdVersion}\nAPI version: ${api}\n`);
});
