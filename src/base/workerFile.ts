// Finds the script of a worker thread, whether the program runs from source, as modules or bundled.

/** @param name the name of a file in `workers`, without its extension. */
export function workerFile(name: string): URL {
  const here = import.meta.url;
  if (here.endsWith(".ts")) return new URL(`../../workers/${name}Source.mjs`, here);
  const isModule = here.endsWith("/src/base/workerFile.js");
  return new URL(isModule ? `../../workers/${name}.js` : `./${name}.js`, here);
}
