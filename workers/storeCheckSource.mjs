// Only for development: lets the check thread run TypeScript. The built storeCheck.js does not need this
// file.
import { register } from "tsx/esm/api";

register();
await import("./storeCheck.ts");
