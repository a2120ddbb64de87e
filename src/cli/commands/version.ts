// The command version: prints the versions of the tool and of the API.

import { etcdVersion } from "../../base/etcdVersion.ts";
import { command } from "../command.ts";
import { release } from "../release.ts";

export const version = command({}, async ({ tool, io }) => {
  const api = etcdVersion.split(".").slice(0, 2).join(".");
  io.write(`${tool} version: ${etcdVersion}\nAPI version: ${api}\n`);
  if (tool === "quorlet") io.write(`Quorlet release: ${release()}\n`);
});
