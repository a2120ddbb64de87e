// What the entries of exceptions.ts mean: which tests they name, and when they are stale.
import { SetupError } from "./system.ts";

export interface GoTest {
  readonly name: string;
  readonly file: string;
  /** The text of the package's test files. A subtest may be named in any of them. */
  readonly source: string;
}

interface Edit {
  readonly file: string;
  readonly find: RegExp;
  readonly replace: string;
}

interface Entry {
  /** Names of tests, of their files, or of subtests (`Test/subtest`), with `*` as a wildcard. */
  readonly tests: readonly string[];
  /** The exact names of tests to which the entry does not apply, although `tests` names them. */
  readonly except?: readonly string[];
  readonly reason: string;
}

export type Exception =
  | (Entry & { readonly kind: "omitted" })
  | (Entry & { readonly kind: "adapted"; readonly edits: readonly Edit[] })
  // The test runs, and must fail with this output.
  | (Entry & { readonly kind: "fails"; readonly output: RegExp })
  // The test runs, and must skip itself.
  | (Entry & { readonly kind: "skips" });

/** Returns a regular expression that means the same in Go and in JavaScript. */
function translatePattern(pattern: string): string {
  return `^${pattern.replace(/[\\^$.+?()[\]{}|]/g, "\\$&").replaceAll("*", "[^/]*")}$`;
}

export function matchesName(pattern: string, name: string): boolean {
  return new RegExp(translatePattern(pattern)).test(name);
}

/** Whether the pattern names the test or one of its subtests. */
export function concernsTest(pattern: string, test: GoTest): boolean {
  const [first = ""] = pattern.split("/");
  return matchesName(first, first.endsWith(".go") ? test.file : test.name);
}

/** Returns the patterns of one kind that name the test or its subtests. */
export function findPatterns(
  exceptions: readonly Exception[],
  kind: Exception["kind"],
  test: GoTest,
): string[] {
  return exceptions
    .filter((entry) => entry.kind === kind && !entry.except?.includes(test.name))
    .flatMap((entry) => entry.tests)
    .filter((pattern) => concernsTest(pattern, test));
}

export function isOmitted(exceptions: readonly Exception[], test: GoTest): boolean {
  return findPatterns(exceptions, "omitted", test).some((pattern) => !pattern.includes("/"));
}

/** Returns the value of Go's `-test.skip` that leaves out the test's omitted subtests. */
export function buildSkipFlag(exceptions: readonly Exception[], test: GoTest): string {
  const paths = findPatterns(exceptions, "omitted", test).map((pattern) => pattern.split("/"));
  // Go stops at the first alternative that matches even in part, so the shorter ones come first.
  paths.sort((a, b) => a.length - b.length);
  return paths.map((path) => path.map(translatePattern).join("/")).join("|");
}

/** Returns the patterns that name nothing, or that expect something of a test that never runs. */
export function findStalePatterns(
  exceptions: readonly Exception[],
  tests: readonly GoTest[],
): string[] {
  const running = tests.filter((test) => !isOmitted(exceptions, test));

  function isUsed(kind: Exception["kind"], pattern: string): boolean {
    const candidates = kind === "omitted" ? tests : running;
    const named = candidates.filter((test) => concernsTest(pattern, test));
    if (kind !== "omitted" || !pattern.includes("/")) return named.length > 0;

    // Go reports nothing about an omitted subtest, so its name must be a string in the source.
    const subtest = pattern.slice(pattern.lastIndexOf("/") + 1);
    const strings = named.flatMap((test) => test.source.match(/"[^"\n]*"/g) ?? []);
    return strings.some((text) => matchesName(`"${subtest}"`, text.replaceAll(" ", "_")));
  }

  return exceptions.flatMap((entry) =>
    [...entry.tests, ...(entry.except ?? [])].filter((name) => !isUsed(entry.kind, name)),
  );
}

/** Returns the text of the files that the adaptations change. */
export function applyEdits(
  sources: ReadonlyMap<string, string>,
  exceptions: readonly Exception[],
): Map<string, string> {
  const edits = exceptions.flatMap((entry) => (entry.kind === "adapted" ? entry.edits : []));
  const changed = new Map<string, string>();

  for (const { file, find, replace } of edits) {
    const before = changed.get(file) ?? sources.get(file) ?? "";
    const after = before.replace(find, replace);
    if (after === before) {
      throw new SetupError(`Stale entry in exceptions.ts: ${find} changes nothing in ${file}.`);
    }
    changed.set(file, after);
  }
  return changed;
}
