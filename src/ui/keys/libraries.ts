// The parsers of imported files. In the page, the build puts this in place of base/libraries.ts.
import * as properties from "dot-properties";
import * as yaml from "yaml";

export const loadYaml = (): typeof yaml => yaml;

export const loadProperties = (): typeof properties => properties;
