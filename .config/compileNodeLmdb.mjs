// Compiles the optional package node-lmdb. npm runs this file after it has changed node_modules.
//
// The package's own install script fails, because one line calls a method that V8 14 has replaced.
// `allowScripts` therefore denies that script, and this one corrects the line first. An npm that
// ignores `allowScripts` runs the failing script, and then omits the package, because
// node-lmdb/package.json in this folder makes it optional.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

const directory = "node_modules/node-lmdb";
const source = `${directory}/src/misc.cpp`;
const addon = `${directory}/build/Release/node-lmdb.node`;
const nodeGyp = process.env.npm_config_node_gyp;

if (nodeGyp !== undefined && existsSync(source) && !existsSync(addon)) {
  const corrected = readFileSync(source, "utf8").replace(
    "Write(Isolate::GetCurrent(), d)",
    "WriteV2(Isolate::GetCurrent(), 0, str->Length(), d)",
  );
  writeFileSync(source, corrected);

  const args = [nodeGyp, "rebuild", "--jobs", "max"];
  const { status, stderr } = spawnSync(process.execPath, args, {
    cwd: directory,
    encoding: "utf8",
  });
  if (status !== 0) {
    console.error(stderr);
    console.error("node-lmdb could not be compiled, so Quorlet will use the package lmdb.");
  }
}
