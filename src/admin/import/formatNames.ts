// The formats that must be named with --format, since their text alone is ambiguous.
export const formatNames = ["yaml", "json", "env", "properties", "consul"] as const;

export type FormatName = (typeof formatNames)[number];

/** Ends the output of a failed export. It is neither JSON nor YAML, so that every reader fails. */
export const failedExportLine = "{ the export failed here";
