// Loads libraries at first use, so that a process that does not need one
// neither reads nor parses it.
import { loadPackage } from "./loadPackage.ts";

export const loadJwt = (): typeof import("fast-jwt") => loadPackage("fast-jwt");

export const loadYaml = (): typeof import("yaml") => loadPackage("yaml");

export const loadProperties = (): typeof import("dot-properties") => loadPackage("dot-properties");
