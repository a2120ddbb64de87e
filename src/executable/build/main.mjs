// npm run build:executable: writes .build/quorlet, which consists of the bundle, its dependencies
// and the Node that runs this script. Beside it, it writes the licenses and the SBOM.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { readSource } from "../../base/loader/scriptFiles.ts";
import { assignPlaces } from "../packs.ts";
import { writeNotices } from "./notices.mjs";
import { bundlePackages } from "./packages.mjs";
import { checkSystemLibraries, copyStripped } from "./systemLibraries.mjs";

const output = resolve(".build/quorlet");

if (process.platform !== "linux") throw new Error("the executable can be built only on Linux");
fs.rmSync(output, { force: true });

// Outside the checkout, so that the training run cannot find the checkout's packages.
using scratch = fs.mkdtempDisposableSync(join(tmpdir(), "quorlet-"));
const assets = join(scratch.path, "assets");
const node = join(scratch.path, "node");

copyBundle();
const packageDirectories = await bundlePackages(assets);
copyStripped(process.execPath, node);
const addons = listFiles().filter((file) => file.endsWith(".node"));
checkSystemLibraries([node, ...addons]);

execFileSync(".deploy/cache-bytecode", [process.execPath, assets], { stdio: "inherit" });
prepareScripts();
await bundleEntry();
writeNotices(output, packageDirectories, addons);
writeExecutable();

function copyBundle() {
  const isUnused = /(\.map|\.cache|\/types|\/LICENSES\.txt|\/sbom\.cdx\.json)$/;
  fs.cpSync(".build/bundle", assets, { recursive: true, filter: (path) => !isUnused.test(path) });
  for (const unit of fs.globSync(".deploy/*.service")) {
    fs.cpSync(unit, join(assets, "systemd", basename(unit)));
  }

  const { name, version, type } = JSON.parse(fs.readFileSync("package.json", "utf8"));
  const exports = { "./package.json": "./package.json" };
  fs.writeFileSync(join(assets, "package.json"), JSON.stringify({ name, version, type, exports }));
}

/** Gives the scripts and their bytecode the form in which V8 takes them (base/loader). */
function prepareScripts() {
  for (const file of listFiles()) {
    // A cache file holds the bytecode twice.
    if (file.endsWith(".cache")) fs.truncateSync(file, fs.statSync(file).size / 2);
    if (/-[A-Z\d]{8}\.cjs$/.test(file)) {
      fs.writeFileSync(`${file}.function`, readSource(file));
      fs.rmSync(file);
    }
  }
}

async function bundleEntry() {
  await build({
    entryPoints: [fileURLToPath(import.meta.resolve("../main.ts"))],
    outfile: join(assets, "executable.cjs"),
    bundle: true,
    platform: "node",
    format: "cjs",
    banner: { js: '"use strict";' },
  });
}

/** Writes the packs and their index, which assets.ts reads. */
function packAssets() {
  const lengths = new Map(
    listFiles().map((file) => [relative(assets, file), fs.statSync(file).size]),
  );
  const places = assignPlaces(lengths);
  const index = join(scratch.path, "index");
  fs.writeFileSync(index, JSON.stringify(places));

  /** @type {Record<string, string>} */
  const paths = { index };
  for (const [name, [pack]] of Object.entries(places)) {
    paths[pack] = join(scratch.path, pack);
    fs.appendFileSync(paths[pack], fs.readFileSync(join(assets, name)));
  }
  return paths;
}

function writeExecutable() {
  const config = {
    main: "executable.cjs",
    executable: node,
    output,
    assets: packAssets(),
    disableExperimentalSEAWarning: true,
    // For node:ffi.
    execArgv: ["--disable-warning=ExperimentalWarning"],
    // NODE_OPTIONS is meant for the host's own Node programs.
    execArgvExtension: "none",
  };

  const file = join(scratch.path, "sea.json");
  fs.writeFileSync(file, JSON.stringify(config));
  execFileSync(process.execPath, ["--build-sea", file], { cwd: assets, stdio: "inherit" });
}

function listFiles() {
  return fs
    .readdirSync(assets, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}
