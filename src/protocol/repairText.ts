// The error in the status of a member that is being repaired. `doctor` reads it.

const parts = ["store", "log"] as const;
type Part = (typeof parts)[number];

export const repairText = (part: Part): string =>
  `the ${part} was damaged and is being repaired; the member cannot vote or serve requests`;

/** @returns undefined for any other error. */
export const parseRepairedPart = (error: string): Part | undefined =>
  parts.find((part) => error === repairText(part));
