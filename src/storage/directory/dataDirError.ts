// The reasons why a data directory cannot be used, each with one line for the user.

export type DataDirFailure =
  | { readonly kind: "foreign"; readonly directory: string; readonly found: string }
  /** `by`: the process that holds it, if known. */
  | { readonly kind: "inUse"; readonly directory: string; readonly by?: string }
  | {
      readonly kind: "format";
      readonly directory: string;
      readonly found: number;
      readonly want: number;
    }
  | {
      readonly kind: "otherCluster";
      readonly directory: string;
      readonly found: string;
      readonly want: string;
    }
  | {
      readonly kind: "otherMembers";
      readonly directory: string;
      readonly found: string;
      readonly want: string;
    }
  /** The folder of a member's log is missing or empty. */
  | { readonly kind: "noLog"; readonly directory: string; readonly member: string }
  /** The folder does not hold the member's latest log. */
  | { readonly kind: "oldLog"; readonly directory: string; readonly member: string }
  | { readonly kind: "foreignLog"; readonly directory: string; readonly found: string }
  | { readonly kind: "damaged"; readonly file: string }
  | { readonly kind: "io"; readonly directory: string; readonly why: string };

export class DataDirError extends Error {
  override readonly name = "DataDirError";
  readonly trouble: DataDirFailure;

  constructor(trouble: DataDirFailure, options?: ErrorOptions) {
    super(describeFailure(trouble), options);
    this.trouble = trouble;
  }

  /** Returns a DataDirError as it is, and wraps any other error as `io`. */
  static from(directory: string, error: unknown): DataDirError {
    if (error instanceof DataDirError) return error;
    const reason = error instanceof Error ? error.message : String(error);
    return new DataDirError({ kind: "io", directory, why: reason }, { cause: error });
  }
}

function describeFailure(trouble: DataDirFailure): string {
  switch (trouble.kind) {
    case "foreign":
      return `${trouble.directory} is not a quorlet data directory: it contains ${trouble.found}`;
    case "inUse":
      return `${trouble.directory} is in use by another process${trouble.by ? `: ${trouble.by}` : ""}`;
    case "format":
      return `${trouble.directory} has data format ${trouble.found}; this version reads formats up to ${trouble.want}`;
    case "otherCluster":
      return `${trouble.directory} belongs to cluster ${trouble.found}, not to ${trouble.want}`;
    case "otherMembers":
      return `${trouble.directory} belongs to members ${trouble.found}, not to ${trouble.want}`;
    case "noLog":
      return `the log of ${trouble.member} is missing in ${trouble.directory}: mount its disk, or set --wal-dir to its current location. If it is lost, remove the member from the cluster and add it again`;
    case "oldLog":
      return `${trouble.directory} holds an old copy of the log of ${trouble.member}: set --wal-dir to the directory that the member last used`;
    case "foreignLog":
      return `${trouble.directory} holds ${trouble.found}: each member needs a separate log directory, and a new member needs an empty one`;
    case "damaged":
      return `${trouble.file} is damaged`;
    case "io":
      return `${trouble.directory} cannot be used: ${trouble.why}`;
  }
}
