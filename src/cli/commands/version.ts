// The command version: prints the versions of the tool and of the API.

import { defaultEtcdVersion, withoutPatch } from "../../base/etcdVersion.ts";
import { command } from "../command.ts";
import { readToolVersion } from "../output/toolVersion.ts";
import { release } from "../release.ts";

export const version = command({}, async ({ tool, io }) => {
  if (tool === "quorlet") {
    const apiVersion = withoutPatch(defaultEtcdVersion);
    io.write(`quorlet version: ${release()}\netcd API version: ${apiVersion}\n`);
    return;
  }

  // Scripts for etcd's tools select their flags and columns by these numbers.
  const toolVersion = readToolVersion(io);
  io.write(`${tool} version: ${toolVersion}\nAPI version: ${withoutPatch(toolVersion)}\n`);
});
