// `npm run generate`: rewrites the generated files.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/paths.ts";
import { generatedFiles } from "./files.ts";

for (const [path, generate] of Object.entries(generatedFiles)) {
  writeFileSync(join(projectRoot, path), await generate());
}
