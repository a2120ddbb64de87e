// The command version: prints the versions of the tool and of the API.

import { withoutPatch } from "../../base/etcdVersion.ts";
import { command } from "../command.ts";
import { readToolVersion } from "../output/toolVersion.ts";
import { release } from "../release.ts";

export const version = command({}, async ({ tool, io }) => {
  const toolVersion = readToolVersion(io);
  io.write(`${tool} version: ${toolVersion}\nAPI version: ${withoutPatch(toolVersion)}\n`);
  if (tool === "quorlet") io.write(`Quorlet release: ${release()}\n`);
});
