// Checks that each module imports only the modules that are listed for it. A new folder can neither
// import nor be imported until it is listed here.
import { readdirSync, readFileSync } from "node:fs";
import { posix, sep } from "node:path";

const memberLayers = ["base", "net", "protocol", "raft", "storage", "state", "member"];
const serverLayers = [...memberLayers, "server"];
const clusterLayers = [...serverLayers, "client", "cluster"];
const setupLayers = [...clusterLayers, "restore", "backup", "setup"];

/**
 * A module is a folder of `src`, or `bench`, or `workers`. `src` stands for the entry points of the
 * package, which lie directly in it.
 * @type {Readonly<Record<string, readonly string[]>>}
 */
const allowedImports = {
  base: [],
  net: ["base"],
  protocol: ["base", "net"],
  raft: ["base"],
  storage: ["base", "raft"],
  state: ["base", "protocol", "raft", "storage"],
  member: ["base", "protocol", "raft", "storage", "state"],
  server: memberLayers,
  client: ["base", "net", "protocol"],
  cluster: [...serverLayers, "client"],
  restore: clusterLayers,
  backup: [...serverLayers, "client", "restore"],
  setup: [...clusterLayers, "restore", "backup"],
  gateway: ["base", "net", "protocol", "server", "client"],
  admin: setupLayers,
  cli: [...setupLayers, "gateway", "admin", "bench"],
  simulator: serverLayers,
  ui: ["base", "protocol", "member", "server", "client", "admin"],
  src: [...clusterLayers, "setup", "cli"],
  bench: [...clusterLayers, "restore", "backup", "admin", "cli", "src"],
  workers: [...serverLayers, "simulator", "bench"],
};

const relativeImport = /\b(?:from|import)\s*\(?\s*"(\.\.?\/[^"]+)"/g;

const violations = ["src", "bench", "workers"].flatMap(listSourceFiles).flatMap(findViolations);
for (const violation of violations) console.error(violation);
if (violations.length > 0) {
  console.error("The allowed imports are listed in .config/layers.mjs.");
  process.exitCode = 1;
}

/** @param {string} folder */
function listSourceFiles(folder) {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => /\.(tsx?|[cm]?js)$/.test(name))
    .map((name) => posix.join(folder, ...name.split(sep)))
    .sort();
}

/** @param {string} file */
function findViolations(file) {
  const importer = moduleOf(file);
  const allowed = allowedImports[importer];
  if (allowed === undefined) return [`${file}: the module ${importer} is not listed`];

  const imports = [...readFileSync(file, "utf8").matchAll(relativeImport)];
  return imports.flatMap(([, specifier = ""]) => {
    const imported = moduleOf(posix.join(posix.dirname(file), specifier));
    if (imported === importer || allowed.includes(imported)) return [];
    return [`${file}: ${importer} may not import ${imported} ("${specifier}")`];
  });
}

/** @param {string} file a path from the root of the project. */
function moduleOf(file) {
  const [top = "", folder = "", ...rest] = file.split("/");
  return top === "src" && rest.length > 0 ? folder : top;
}
