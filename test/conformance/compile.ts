// Compiles a suite with its adaptations, and lists its tests. Go reads the adapted files from an
// overlay, so the downloads stay unchanged.
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { projectRoot } from "../support/paths.ts";
import type { Downloads } from "./download.ts";
import { applyEdits, type Exception, type GoTest } from "./rules.ts";
import type { Suite } from "./suites.ts";
import { execute, SetupError } from "./system.ts";

export interface CompiledSuite {
  readonly program: string;
  readonly tests: readonly GoTest[];
}

const goPath = "usr/share/gocode";

/** Optimizing the tests would take much longer than it saves. */
const buildFlags = ["-vet=off", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"];

/** Reuses the program of an earlier run if it was compiled from the same files. */
export function compileSuite(
  suite: Suite,
  exceptions: readonly Exception[],
  downloads: Downloads,
  workDir: string,
): CompiledSuite {
  const packageDir = join(downloads.root, goPath, "src", suite.goPackage);
  const sources = readTestFiles(packageDir);

  const overlay = new Map<string, string>();
  for (const [file, text] of applyEdits(sources, exceptions)) {
    overlay.set(join(packageDir, file), text);
  }
  if (suite.name !== "etcd") {
    const launcher = readFileSync(join(projectRoot, "test/conformance/server.go"), "utf8");
    overlay.set(join(packageDir, "../etcd3/testserver/test_server.go"), launcher);
  }

  const inputs = JSON.stringify([downloads.versions, buildFlags, [...overlay]]);
  const digest = createHash("sha256").update(inputs).digest("hex").slice(0, 12);
  const buildDir = join(workDir, "compiled", `${suite.name}-${digest}`);
  const program = join(buildDir, "tests");

  if (!existsSync(program)) {
    console.log(`Compiling ${suite.goPackage}`);
    const flags = [...buildFlags, "-overlay", writeOverlay(overlay, buildDir)];
    runGo(["test", "-c", ...flags, "-o", `${program}.new`, suite.goPackage], downloads, workDir);
    renameSync(`${program}.new`, program);
  }

  return { program, tests: listTests(program, sources) };
}

function readTestFiles(directory: string): Map<string, string> {
  const files = readdirSync(directory).filter((file) => file.endsWith("_test.go"));
  return new Map(files.map((file) => [file, readFileSync(join(directory, file), "utf8")]));
}

/** Writes the replacements, and returns the file that describes them to Go. */
function writeOverlay(overlay: ReadonlyMap<string, string>, directory: string): string {
  mkdirSync(directory, { recursive: true });
  const replacements: Record<string, string> = {};
  for (const [original, text] of overlay) {
    const replacement = join(directory, basename(original));
    writeFileSync(replacement, text);
    replacements[original] = replacement;
  }

  const file = join(directory, "overlay.json");
  writeFileSync(file, JSON.stringify({ Replace: replacements }));
  return file;
}

function runGo(args: readonly string[], { root }: Downloads, workDir: string): void {
  const libraries = join(root, "usr/lib");
  const compiler = readdirSync(libraries).findLast((name) => name.startsWith("go-1."));
  if (compiler === undefined) throw new SetupError(`${libraries} has no Go compiler.`);

  const env = {
    GOROOT: join(libraries, compiler),
    GOPATH: join(root, goPath),
    GOCACHE: join(workDir, "go-cache"),
    GO111MODULE: "off",
    GOPROXY: "off",
    GOTOOLCHAIN: "local",
    GOENV: "off",
    GOGC: "400",
    CGO_ENABLED: "0",
  };
  execute(join(env.GOROOT, "bin/go"), args, { cwd: workDir, env });
}

function listTests(program: string, sources: ReadonlyMap<string, string>): GoTest[] {
  const names = execute(program, ["-test.list", "^Test"]).match(/^Test\w*$/gm);
  if (names === null) throw new SetupError(`${program} lists no tests.`);

  return names.map((name) => {
    const found = [...sources].find(([, text]) => text.includes(`func ${name}(`));
    if (found === undefined) throw new SetupError(`No file declares ${name}.`);
    const [file, source] = found;
    return { name, file, source };
  });
}
