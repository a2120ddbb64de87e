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
import { copyModule } from "./download.ts";
import { applyEdits, type Exception, type GoTest } from "./rules.ts";
import { kubernetesModule, type Suite } from "./suites.ts";
import { execute, runGo, SetupError } from "./system.ts";

export interface CompiledSuite {
  readonly program: string;
  readonly tests: readonly GoTest[];
}

const buildFlags = [
  // The checksums of the modules that were replaced are missing, so Go has to add them.
  "-mod=mod",
  // With this tag, etcd's common tests start processes instead of embedded servers.
  "-tags=e2e",
  "-vet=off",
  // Optimizing Kubernetes would take much longer than it saves.
  "-gcflags=k8s.io/...=-N -l -dwarf=false",
  "-ldflags=-s -w",
];

/** Reuses the program of an earlier run if it was compiled from the same files. */
export function compileSuite(
  suite: Suite,
  exceptions: readonly Exception[],
  workDir: string,
): CompiledSuite {
  const packageDir = join(copyModule(suite.module, workDir), suite.directory);
  const sources = readTestFiles(packageDir);

  const overlay = new Map<string, string>();
  for (const [file, text] of applyEdits(sources, exceptions)) {
    overlay.set(join(packageDir, file), text);
  }
  if (suite.module === kubernetesModule) {
    const launcher = readFileSync(join(projectRoot, "test/conformance/server.go"), "utf8");
    overlay.set(join(packageDir, "../etcd3/testserver/test_server.go"), launcher);
  }

  const inputs = JSON.stringify([suite.module, buildFlags, [...overlay]]);
  const digest = createHash("sha256").update(inputs).digest("hex").slice(0, 12);
  const buildDir = join(workDir, "compiled", `${suite.name}-${digest}`);
  const program = join(buildDir, "tests");

  if (!existsSync(program)) {
    console.log(`Compiling ${suite.name}`);
    const flags = [...buildFlags, "-overlay", writeOverlay(overlay, buildDir)];
    runGo(["test", "-c", ...flags, "-o", `${program}.new`], packageDir);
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

function listTests(program: string, sources: ReadonlyMap<string, string>): GoTest[] {
  const names = execute(program, ["-test.list", "^Test"]).match(/^Test\w*$/gm);
  if (names === null) throw new SetupError(`${program} lists no tests.`);

  const source = [...sources.values()].join("\n");
  return names.map((name) => {
    const found = [...sources].find(([, text]) => text.includes(`func ${name}(`));
    if (found === undefined) throw new SetupError(`No file declares ${name}.`);
    const [file] = found;
    return { name, file, source };
  });
}
