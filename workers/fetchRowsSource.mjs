// Only for development: lets a fetch thread run TypeScript. The built fetchRows.js does not need
// this file.
import { register } from "tsx/esm/api";

register();
await import("./fetchRows.ts");
