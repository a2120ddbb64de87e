// Checks that each module imports only the modules that are listed for it. A new folder can neither
// import nor be imported until it is listed here. In the largest modules, it also checks that the
// imports between their folders form no cycle.
import { readdirSync, readFileSync } from "node:fs";
import { posix, sep } from "node:path";

const memberLayers = ["base", "net", "protocol", "raft", "storage", "state", "member"];
const belowServer = [...memberLayers, "telemetry", "pki", "api"];
const serverLayers = [...belowServer, "server"];
const clusterLayers = [...serverLayers, "client", "cluster"];
const setupLayers = [...clusterLayers, "restore", "backup", "setup"];

/**
 * A module is a folder of `src`, or `bench`, or `workers`. `src` stands for the entry points of the
 * package, which lie directly in it.
 * @type {Readonly<Record<string, readonly string[]>>}
 */
const allowedImports = {
  base: [],
  telemetry: ["base"],
  net: ["base"],
  protocol: ["base", "net"],
  raft: ["base"],
  storage: ["base", "raft"],
  state: ["base", "protocol", "raft", "storage"],
  member: ["base", "protocol", "raft", "storage", "state"],
  pki: ["base", "net", "protocol", "storage"],
  api: ["base", "net", "protocol", "state", "member"],
  server: belowServer,
  client: ["base", "net", "protocol"],
  cluster: [...serverLayers, "client"],
  restore: clusterLayers,
  backup: [...belowServer, "client", "restore"],
  setup: [...clusterLayers, "restore", "backup"],
  gateway: ["base", "telemetry", "net", "protocol", "client"],
  admin: [...belowServer, "client", "cluster", "restore", "backup", "setup"],
  commandLine: ["base", "net", "storage", "api", "admin"],
  cli: [...setupLayers, "admin", "commandLine"],
  executable: ["base", "net", "storage", ".config"],
  launch: [...setupLayers, "gateway", "admin", "commandLine", "cli", "executable", "bench"],
  simulator: serverLayers,
  ui: ["base", "protocol", "member", "client", "admin"],
  src: [...clusterLayers, "setup", "commandLine", "cli", "launch"],
  bench: [...clusterLayers, "restore", "backup", "admin", "commandLine", "cli", "src"],
  workers: [...serverLayers, "simulator", "bench"],
};

const modulesWithoutCycles = ["server", "commandLine", "cli", "launch"];

const relativeImport = /\b(?:from|import)\s*\(?\s*"(\.\.?\/[^"]+)"/g;

const sourceFiles = ["src", "bench", "workers"].flatMap(listSourceFiles);
const violations = [
  ...sourceFiles.flatMap(findViolations),
  ...modulesWithoutCycles.flatMap(findFolderCycles),
];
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

  return listImports(file).flatMap((path) => {
    const imported = moduleOf(path);
    if (imported === importer || allowed.includes(imported)) return [];
    return [`${file}: ${importer} may not import ${imported} (${path})`];
  });
}

/**
 * The files that lie directly in the module count as one more folder.
 * @param {string} module
 */
function findFolderCycles(module) {
  /**
   * For each folder, the folders that it imports, with one such import.
   * @type {Map<string, Map<string, string>>}
   */
  const imports = new Map();
  for (const file of sourceFiles.filter((path) => moduleOf(path) === module)) {
    for (const path of listImports(file)) {
      if (moduleOf(path) !== module || folderOf(path) === folderOf(file)) continue;
      const ofFolder = imports.getOrInsertComputed(folderOf(file), () => new Map());
      ofFolder.set(folderOf(path), `${file} imports ${path}`);
    }
  }

  /** @type {string[]} */
  const cycles = [];
  const visited = new Set();
  /** @type {(trail: readonly string[], steps: readonly string[], folder: string) => void} */
  const visit = (trail, steps, folder) => {
    const start = trail.indexOf(folder);
    if (start >= 0) cycles.push(["A cycle of folders:", ...steps.slice(start)].join("\n  "));
    if (visited.has(folder)) return;
    visited.add(folder);
    for (const [imported, step] of imports.get(folder) ?? []) {
      visit([...trail, folder], [...steps, step], imported);
    }
  };
  for (const folder of imports.keys()) visit([], [], folder);
  return cycles;
}

/**
 * @param {string} file
 * @returns the paths of the imported files, from the root of the project.
 */
function listImports(file) {
  const imports = [...readFileSync(file, "utf8").matchAll(relativeImport)];
  return imports.map(([, specifier = ""]) => posix.join(posix.dirname(file), specifier));
}

/** @param {string} file */
function folderOf(file) {
  return posix.dirname(file).split("/").slice(0, 3).join("/");
}

/** @param {string} file a path from the root of the project. */
function moduleOf(file) {
  const [top = "", folder = "", ...rest] = file.split("/");
  return top === "src" && rest.length > 0 ? folder : top;
}
