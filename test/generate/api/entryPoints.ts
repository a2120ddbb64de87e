// Finds the entry points of the package and their exports, with TypeScript's type checker.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { API, type Project, SymbolFlags, type Symbol as TsSymbol } from "typescript/sync";
import { projectRoot } from "../../support/paths.ts";

export interface Export {
  /** The specifier that a program imports, such as "quorlet/client". */
  readonly entry: string;
  readonly name: string;
  readonly symbol: TsSymbol;
}

export function withProject<T>(use: (project: Project) => T): T {
  const api = new API({ cwd: projectRoot });
  try {
    const config = join(projectRoot, "tsconfig.json");
    const project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config);
    if (project === undefined) throw new Error(`cannot open ${config}`);
    return use(project);
  } finally {
    api.close();
  }
}

/** @returns the exports of all entry points, in the order of package.json. */
export function listExports({ program, checker }: Project): Export[] {
  return listEntryPoints().flatMap(([entry, path]) => {
    const file = program.getSourceFile(join(projectRoot, path));
    const module = file && checker.getSymbolAtLocation(file);
    if (module === undefined) throw new Error(`${path} is not a module`);

    return checker.getExportsOfModule(module).map((exported) => {
      const isAlias = exported.flags & SymbolFlags.Alias;
      const symbol = isAlias ? checker.getAliasedSymbol(exported) : exported;
      return { entry, name: exported.name, symbol };
    });
  });
}

function listEntryPoints(): (readonly [entry: string, source: string])[] {
  const text = readFileSync(join(projectRoot, "package.json"), "utf8");
  const targets: Record<string, { readonly import?: { readonly types: string } }> =
    JSON.parse(text).exports;

  return Object.entries(targets).flatMap(([path, target]) => {
    const source = target.import?.types.replace(/^.*\/types\/(.*)\.d\.ts$/, "src/$1.ts");
    return source === undefined ? [] : [[`quorlet${path.slice(1)}`, source] as const];
  });
}
