// Only for development: lets the exporter's thread run TypeScript. The built traceExporter.js does not
// need this file.
import { register } from "tsx/esm/api";

register();
await import("./traceExporter.ts");
