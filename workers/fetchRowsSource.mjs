// Only for development: lets a pool thread run TypeScript. The built fetchRows.js does not need
// this file.
import { register } from "tsx/esm/api";

register();
export const { fetchRows } = await import("./fetchRows.ts");
