// Converts each package that a user would install to one CommonJS script, beside its native code.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { build } from "esbuild";
import { packagesIn } from "../../../.config/bundledPackages.mjs";
import { copyStripped } from "./systemLibraries.mjs";

const require = createRequire(resolve("package.json"));
const { dependencies, optionalDependencies } = JSON.parse(fs.readFileSync("package.json", "utf8"));
const target = `linux-${process.arch}`;

/**
 * The native code of each package, as a path in node_modules.
 * @type {Readonly<Record<string, string>>}
 */
const addons = {
  lmdb: `@lmdb/lmdb-${target}/node.napi.glibc.node`,
  koffi: `@koromix/koffi-${target}/linux_${process.arch}/koffi.node`,
  "@node-rs/crc32": `@node-rs/crc32-${target}-gnu/crc32.${target}-gnu.node`,
  "@napi-rs/nice": `@napi-rs/nice-${target}-gnu/nice.${target}-gnu.node`,
};
/** The scripts of these packages only search for the native code. */
const onlyAddons = ["@node-rs/crc32", "@napi-rs/nice"];

/** node-lmdb is left out, because it would have to be compiled. lmdb converts its stores. */
const packages = Object.keys({ ...dependencies, ...optionalDependencies, ...addons });

/**
 * Replaces the modules with which lmdb and koffi search for their native code.
 * @type {import("esbuild").Plugin}
 */
const ownAddon = {
  name: "own-addon",
  setup({ onResolve, onLoad }) {
    const filter = /^(node-gyp-build-optional-packages|\.\/src\/static\.cjs)$/;
    onResolve({ filter }, ({ path }) => ({ path, namespace: "addon" }));
    onLoad({ filter: /./, namespace: "addon" }, () => ({
      contents: `module.exports = () => require("./addon.node");
        module.exports.loadStatic = module.exports;`,
    }));
  },
};

/**
 * @param {string} assets the folder that receives a node_modules.
 * @returns the directories of the packages whose code it has written.
 */
export async function bundlePackages(assets) {
  const directories = await Promise.all(
    packages.map((name) => bundlePackage(name, join(assets, "node_modules", name))),
  );

  // Quorlet runs without some of them, so a test might not notice that one fails to load.
  const loadAll = packages.map((name) => `require("${name}");`).join("");
  execFileSync(process.execPath, ["--eval", loadAll], { cwd: assets });
  return directories.flat();
}

/**
 * @param {string} name
 * @param {string} folder
 */
async function bundlePackage(name, folder) {
  // This entry point has no native code. It also serves lmdb, whose codec is not used.
  const entry = name === "msgpackr" ? "msgpackr/index-no-eval" : name;
  // Only the training run, which uses Node's own loader, reads the manifest.
  const exports = { ".": "./index.js", "./*": "./index.js" };
  fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "commonjs", exports }));

  const addon = addons[name];
  if (addon !== undefined) copyStripped(join("node_modules", addon), join(folder, "addon.node"));
  if (onlyAddons.includes(name)) {
    fs.writeFileSync(join(folder, "index.js"), 'module.exports = require("./addon.node");\n');
    return [join("node_modules", name)];
  }

  const entryPoints = [{ in: require.resolve(entry), out: "index" }];
  if (name === "piscina") {
    entryPoints.push({ in: "node_modules/piscina/dist/worker.js", out: "worker" });
  }
  const { metafile } = await build({
    entryPoints,
    outdir: folder,
    bundle: true,
    platform: "node",
    format: "cjs",
    // The last two are optional accelerators of ws.
    external: [...packages, "./addon.node", "bufferutil", "utf-8-validate"],
    plugins: [ownAddon],
    footer: { js: declareExports(entry) },
    minifyWhitespace: true,
    lineLimit: 120,
    metafile: true,
    logLevel: "error",
  });
  return packagesIn(metafile);
}

/**
 * An ES module can import only the names that Node finds in the text of a script.
 * @param {string} entry
 */
function declareExports(entry) {
  const names = Object.keys(require(entry));
  return names.map((name) => `0 && (exports[${JSON.stringify(name)}] = 0);`).join("\n");
}
