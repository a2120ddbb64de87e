// Makes `require` and `import` find the assets and Node's own modules, and nothing else. Node's
// virtual file system would also serve them, but makes a start much slower.
import { findAsset, readAsset, rootUrl } from "./assets.ts";

const modules = process.getBuiltinModule("node:module");
const { pathToFileURL } = process.getBuiltinModule("node:url");

export function serveModules(): void {
  modules.registerHooks({
    resolve(specifier, context, next) {
      if (modules.isBuiltin(specifier)) return next(specifier, context);

      const url = resolveUrl(specifier, context.parentURL);
      if (findAsset(url) !== undefined) return { url, shortCircuit: true };
      const error = new Error(`the executable does not contain ${specifier}`);
      throw Object.assign(error, { code: "MODULE_NOT_FOUND" });
    },

    load(url, context, next) {
      const name = findAsset(url);
      if (name === undefined) return next(url, context);
      return { source: readAsset(name).toString(), format: formatOf(name), shortCircuit: true };
    },
  });
}

/** The bundle's .js files are ES modules, and the build has converted each package to CommonJS. */
export function formatOf(name: string): "json" | "module" | "commonjs" {
  if (name.endsWith(".json")) return "json";
  return name.endsWith(".js") && !name.startsWith("node_modules/") ? "module" : "commonjs";
}

function resolveUrl(specifier: string, parentUrl: string | undefined): string {
  if (specifier.startsWith("/")) return pathToFileURL(specifier).href;
  if (/^(\.|file:)/.test(specifier)) return new URL(specifier, parentUrl).href;
  if (specifier === "quorlet/package.json") return `${rootUrl}package.json`;

  // Each package is one script, which also serves its subpaths.
  const [name] = /^(@[^/]+\/)?[^/]+/.exec(specifier) ?? [];
  return `${rootUrl}node_modules/${name}/index.js`;
}
