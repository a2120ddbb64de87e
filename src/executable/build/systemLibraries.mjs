// Reads and copies native code with the programs of binutils, and fails the build if the executable
// would need more from its host than src/docs/guide/install.md says.
import { execFileSync } from "node:child_process";

const allowedLibraries = [
  // glibc.
  "ld-linux-aarch64.so.1",
  "ld-linux-x86-64.so.2",
  "libc.so.6",
  "libdl.so.2",
  "libm.so.6",
  "libpthread.so.0",
  "librt.so.1",
  // GCC.
  "libatomic.so.1",
  "libgcc_s.so.1",
  "libstdc++.so.6",
];

/**
 * The latest allowed symbol versions: those of glibc 2.34 and GCC 11.
 * @type {Readonly<Record<string, string>>}
 */
const versionsMax = {
  GLIBC: "2.34",
  GLIBCXX: "3.4.29",
  CXXABI: "1.3.13",
  GCC: "11.0",
  LIBATOMIC: "1.2",
};

/** @param {readonly string[]} files programs and shared libraries. */
export function checkSystemLibraries(files) {
  const problems = files.flatMap((file) => {
    const options = { env: { ...process.env, LC_ALL: "C" } };
    const headers = execFileSync("objdump", ["--private-headers", file], options).toString();
    return findExcessNeeds(headers).map((need) => `${file} needs ${need}`);
  });
  if (problems.length === 0) return;

  const rule =
    "The executable may need only the system libraries in systemLibraries.mjs. Build it with a Node from nodejs.org, or extend that list and the manual.";
  throw new Error([...problems, rule].join("\n"));
}

/** @param {string} headers the output of objdump. */
function findExcessNeeds(headers) {
  const libraries = [...headers.matchAll(/^ +NEEDED +(\S+)$/gm)]
    .map(([, library = ""]) => library)
    .filter((library) => !allowedLibraries.includes(library));

  const [, references = ""] = headers.split("Version References:");
  const versions = [...references.matchAll(/ ([A-Z]+)_(\S+)$/gm)]
    .filter(([, name = "", version = ""]) => isLater(version, versionsMax[name] ?? ""))
    .map(([text]) => text.trim());
  return [...libraries, ...versions];
}

/** @type {(version: string, other: string) => boolean} */
const isLater = (version, other) => version.localeCompare(other, "en", { numeric: true }) > 0;

/**
 * Node's symbols take 32 MiB. Without them, `perf` and native stack traces show wrong names.
 * @param {string} from
 * @param {string} to
 */
export function copyStripped(from, to) {
  execFileSync("strip", ["--strip-unneeded", "-o", to, from]);
}
