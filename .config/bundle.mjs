// Bundles the compiler's output into the files of the package, which halves a thread's startup
// time. The separate modules remain available for tests.
//
//   .build/bundle/main.js, server.js      the command, and the part of it that runs members
//   .build/bundle/bench.js                quorlet bench
//   .build/bundle/quorlet.js, client.js   what programs import
//   .build/bundle/testing.js              what tests import
//   .build/bundle/browser.js              what pages import
//   .build/bundle/member.js, load.js, …   threads
//   .build/bundle/ui                      the dashboard, compressed
//   .build/bundle/*.cjs                   what main.js and member.js run from cached bytecode
//   .build/bundle/types, types/cjs        declarations, for modules and for CommonJS
//   .build/bundle/LICENSES.txt            of the packages within
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { gzipSync } from "node:zlib";

const folder = ".build/bundle";
const rooms = [".build/src", ".build/workers", ".build/bench"];

/** Rewrites the paths of threads and programs, which share one directory in the bundle. */
const sideBySide = {
  name: "side by side",
  setup({ onLoad }) {
    onLoad({ filter: /[/\\]\.build[/\\]bench[/\\].*\.js$/ }, ({ path }) => {
      const named = /new URL\("[./]+(?:\w+\/)*(\w+\.js)", import\.meta\.url\)/g;
      const contents = readFileSync(path, "utf8");
      return { contents: contents.replace(named, 'new URL("./$1", import.meta.url)') };
    });
  },
};

/** The server is bundled separately, because dozens of shared chunks would slow every CLI command. */
const serverApart = {
  name: "server apart",
  setup({ onResolve }) {
    onResolve({ filter: /\/server\.js$/ }, () => ({ path: "./server.js", external: true }));
  },
};

/** The benchmark is bundled separately, because its dynamic imports would split the server into many chunks. */
const benchApart = {
  name: "bench apart",
  setup({ onResolve }) {
    onResolve({ filter: /\.\.\/bench\/cli\.js$/ }, () => ({ path: "./bench.js", external: true }));
  },
};

/** A member in memory without TLS, users, WebSockets or log lines needs none of these. None is used in a hot path. */
const seldomUsed = /^(ws|piscina|pino|node:(child_process|(dns|fs)\/promises|https|os|tls|zlib))$/;

/** Prefers the installed ws. The copy serves applications that are bundled and shipped without node_modules. */
const installedOrCopiedWs = `(() => {
  const { createRequire } = require("node:module");
  try {
    return createRequire(createRequire(bundleUrl).resolve("quorlet/package.json"))("ws");
  } catch {
    return require("ws");
  }
})()`;

/**
 * Loads modules of Node, ws, Piscina and pino with `require`. An `import` reads every
 * export, and those of node:http load all of `fetch`: 45 ms a thread on Node 24. Seldom used modules are loaded when
 * one of their exports is first read. node:assert is left alone, since it is a function.
 */
const required = {
  name: "required",
  setup({ onResolve, onLoad, initialOptions }) {
    onResolve({ filter: /^(ws$|piscina$|pino$|node:)/, namespace: "file" }, ({ kind, path }) =>
      kind === "import-statement" && !path.startsWith("node:assert")
        ? { path, namespace: "required", sideEffects: false }
        : undefined,
    );
    onLoad({ filter: /./, namespace: "required" }, ({ path }) => {
      const isCopied = path === "ws" && !initialOptions.external.includes(path);
      const loaded = isCopied ? installedOrCopiedWs : `require("${path}")`;
      const later = `new Proxy({}, { get: (_, name) => ${loaded}[name] })`;
      // For each importer esbuild copies the own properties of a module, and only keeps its prototype.
      const contents = `module.exports = Object.create(${seldomUsed.test(path) ? later : loaded});`;
      return { contents, resolveDir: resolve() };
    });
  },
};

/** Replaces the matching modules with this source text. */
const replaced = (filter, contents) => ({
  name: "replaced",
  setup({ onLoad }) {
    onLoad({ filter }, () => ({ contents, resolveDir: resolve(".config") }));
  },
});

/** `require` would give all of msgpackr with its native code, so the module that runs a script imports this part. */
const importedPack = {
  name: "imported pack",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^msgpackr\/pack$/ }, ({ path }) => ({ path, namespace: "imported" }));
    onLoad({ filter: /./, namespace: "imported" }, () => ({
      contents: "module.exports = globalThis.importedPack;",
    }));
  },
};

/** Omits the modules that put, get and del do not need. */
const withoutOtherVerbs = {
  name: "without other commands",
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/(commands\/\w+|typedClient|complete|execute|page)\.js$/ }, ({ kind, path }) =>
      kind === "dynamic-import" ? { path, external: true } : undefined,
    );
  },
};

if (!isCurrent()) {
  rmSync(folder, { recursive: true, force: true });
  const licenses = new Map([
    // Sharing chunks with the library would make the server open many more files at startup.
    ...(await bundleForNode([".build/src/cli/serve/server.js"])),
    ...(await bundleForNode([
      ".build/src/quorlet.js",
      ".build/src/client.js",
      ".build/src/testing.js",
      ".build/src/cluster/testing/setup.js",
      ".build/src/cluster/testing/teardown.js",
      ".build/workers/passwords.js",
      ".build/workers/storeCheck.js",
      ".build/workers/logWriter.js",
    ])),
    ...(await bundleForNode([
      { in: ".build/bench/cli.js", out: "bench" },
      ".build/workers/load.js",
      ".build/bench/path/pipelineThread.js",
    ])),
    ...(await bundleMember()),
    ...(await bundleCommand()),
    ...(await bundleLibrary("jwt", ["fast-jwt"])),
    ...(await bundleLibrary("yaml", ["yaml"])),
    ...(await bundleLibrary("x509", ["@peculiar/asn1-schema", "@peculiar/asn1-x509", "asn1"])),
    ...(await bundleForBrowsers()),
    ...(await bundlePage()),
  ]);
  writeTypes("types", "module");
  writeTypes("types/cjs", "commonjs");
  // Last, as its time is taken for that of the bundle.
  const texts = [...licenses].sort().map(([name, text]) => `${name}\n\n${text.trim()}\n`);
  writeFileSync(join(folder, "LICENSES.txt"), texts.join(`\n${"-".repeat(80)}\n\n`));
}

/** True when nothing is newer than the bundle that it is made of: the compiler leaves alone what did not change. */
function isCurrent() {
  const last = join(folder, "LICENSES.txt");
  if (!existsSync(last)) return false;
  const builtMs = statSync(last).mtimeMs;
  const parts = rooms.flatMap((room) =>
    readdirSync(room, { recursive: true })
      .filter((name) => /\.(js|d\.ts)$/.test(name))
      .map((name) => join(room, name)),
  );
  const pageParts = ["src/ui"].flatMap((room) =>
    readdirSync(room, { recursive: true }).map((name) => join(room, name)),
  );
  const tools = [".config/bundle.mjs", ".config/cachedScript.mjs", "node_modules/.package-lock.json"];
  return [...tools, ...parts, ...pageParts].every(
    (file) => !existsSync(file) || statSync(file).mtimeMs < builtMs,
  );
}

async function bundleForNode(entryPoints) {
  return await bundle({
    entryPoints,
    splitting: true,
    platform: "node",
    target: "node20",
    // Piscina looks for files of its own. The others parse network input, so `npm update` must be able to patch them.
    // Native packages are asked for by name at run time.
    external: ["piscina", "msgpackr", "bufferutil", "utf-8-validate"],
    plugins: [sideBySide, benchApart, required],
    // Packages that are not modules ask for Node's own by this name. Rebundled as CommonJS, a file has no URL.
    banner: {
      js: 'import { createRequire as requireOf } from "node:module"; const bundleUrl = import.meta.url ?? process.execPath; const require = requireOf(bundleUrl);',
    },
  });
}

/** The thread of a member: a script, and the module that runs it. */
async function bundleMember() {
  const entry = ".build/workers/member.js";
  const { path, licenses } = await bundleScript("member", entry);
  const contents = `
    import * as pack from "msgpackr/pack";
    import { runScript } from "./cachedScript.mjs";
    globalThis.importedPack = pack;
    runScript(${path}, process.getBuiltinModule("node:v8").cachedDataVersionTag());`;
  await bundle({
    entryPoints: [entry],
    platform: "node",
    external: ["msgpackr"],
    plugins: [replaced(/[/\\]member\.js$/, contents)],
  });
  return licenses;
}

/** The command. What talks to a cluster is a script; put, get and del have a second one, a third as long. */
async function bundleCommand() {
  const entry = ".build/src/cli/process.js";
  const { path, licenses } = await bundleScript("ctl", entry);
  const short = await bundleScript("kv", entry, [withoutOtherVerbs]);
  const contents = `
    import { isKeyValueLine } from "../.build/src/cli/clientLine.js";
    import { runScript } from "./cachedScript.mjs";
    export const runInProcess = (line) =>
      runScript(isKeyValueLine(line) ? ${short.path} : ${path}).runInProcess(line);`;
  await bundle({
    entryPoints: [".build/src/main.js"],
    platform: "node",
    target: "node20",
    plugins: [serverApart, replaced(/[/\\]cli[/\\]process\.js$/, contents)],
  });
  return licenses;
}

/** @returns licenses, and an expression for the path of the script in a module beside it. */
async function bundleScript(name, entry, plugins = []) {
  const licenses = await bundle({
    entryPoints: { [name]: entry },
    entryNames: "[name]-[hash]",
    outExtension: { ".js": ".cjs" },
    format: "cjs",
    platform: "node",
    target: "node20",
    supported: { "dynamic-import": false },
    external: ["piscina", "ws"],
    plugins: [required, importedPack, ...plugins],
    // A third less to read. Names stay, for stacks and profiles.
    minifyWhitespace: true,
    lineLimit: 120,
    // Loading Node's `performance` would add two milliseconds to every command.
    define: { "import.meta.url": "importMeta.url", ...(name !== "member" && { "performance.now": "processUptimeMs" }) },
    banner: {
      js: '"use strict"; const processUptimeMs = () => process.uptime() * 1000; const importMeta = { get url() { return require("node:url").pathToFileURL(__filename).href; } };',
    },
  });
  const file = readdirSync(folder).find((one) => one.startsWith(`${name}-`) && one.endsWith(".cjs"));
  return { path: `import.meta.dirname + "/${file}"`, licenses };
}

/** A script that src/server/libraries.ts loads at first use. */
async function bundleLibrary(name, packages) {
  const contents = packages.map((one) => `export * from "${one}";`).join("");
  return await bundle({
    stdin: { contents, resolveDir: resolve() },
    entryNames: name,
    outExtension: { ".js": ".cjs" },
    format: "cjs",
    platform: "node",
    target: "node20",
    minifyWhitespace: true,
    lineLimit: 120,
    sourcemap: false,
  });
}

async function bundleForBrowsers() {
  return await bundle({
    entryPoints: [".build/src/browser.js"],
    platform: "browser",
    target: "es2023",
  });
}

/** The page is built from its source: the compiler only checks it, in `npm run lint`. */
async function bundlePage() {
  const outdir = join(folder, "ui");
  const common = { outdir, platform: "browser", target: "es2023", minify: true, sourcemap: false };
  const page = await bundle({
    ...common,
    entryPoints: [
      { in: "src/ui/main.tsx", out: "page" },
      "src/ui/page.css",
      "src/ui/index.html",
      "src/ui/icon.svg",
    ],
    loader: { ".html": "copy", ".svg": "copy" },
  });
  const simulator = await bundle({
    ...common,
    entryPoints: { simulator: "workers/pageSimulator.ts" },
    inject: ["src/simulator/browserBuffer.ts"],
  });
  for (const file of readdirSync(outdir).map((name) => join(outdir, name))) {
    writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
    rmSync(file);
  }
  return [...page, ...simulator];
}

/** @returns the licenses of the packages within, by name. */
async function bundle(options) {
  const { build } = await import("esbuild");
  const { metafile } = await build({
    entryNames: "[name]",
    format: "esm",
    outdir: folder,
    bundle: true,
    metafile: true,
    sourcemap: true,
    logLevel: "warning",
    ...options,
  });
  const packages = Object.keys(metafile.inputs).map(
    (path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0],
  );
  return [...new Set(packages)]
    .filter((path) => path !== undefined)
    .map((path) => {
      const { name, version } = JSON.parse(readFileSync(join(path, "package.json"), "utf8"));
      const file = readdirSync(path).find((entry) => /^licen[cs]e/i.test(entry));
      if (file === undefined) throw new Error(`${path} has no license`);
      return [`${name} ${version}`, readFileSync(join(path, file), "utf8")];
    });
}

/** The declarations that the entries lead to. What `await using` needs is not in every program's settings. */
function writeTypes(place, type) {
  const entries = ["quorlet.d.ts", "client.d.ts", "browser.d.ts", "testing.d.ts"];
  const found = new Set(entries);
  for (const name of found) {
    const text = readFileSync(join(".build/src", name), "utf8").replace(
      /((?:from|import\() ?")(\.{1,2}\/[^"]+)\.ts"/g,
      (_, before, path) => {
        found.add(join(dirname(name), `${path}.d.ts`));
        return `${before}${path}.js"`;
      },
    );
    const file = join(folder, place, name);
    mkdirSync(dirname(file), { recursive: true });
    const head = entries.includes(name) ? '/// <reference lib="esnext.disposable" />\n' : "";
    writeFileSync(file, head + text);
  }
  writeFileSync(join(folder, place, "package.json"), `{ "type": "${type}" }\n`);
}
