// Finds default settings that will fill the disk of a production cluster. They are not problems,
// because a new cluster works with them, and an application may compact by itself.
import type { MemberState } from "./survey.ts";

const disabledSettings = [
  {
    flag: "auto-compaction-retention",
    effect: "Automatic compaction is off, so every write adds to the history.",
    example: "72h",
  },
  {
    flag: "quota-backend-bytes",
    effect: "There is no quota, so the store can grow until the disk is full.",
    example: "2147483648",
  },
];

/** For a cluster of `init`. Settings that differ between the members are reported as problems. */
export function settingNotes(members: readonly MemberState[]): readonly string[] {
  const disabled = disabledSettings.filter(({ flag }) => {
    const values = members.flatMap(({ status }) => status?.settings?.[flag] ?? []);
    return values.length > 0 && values.every((value) => value === "0");
  });
  if (disabled.length === 0) return [];
  const flags = disabled.map(({ flag, example }) => `--${flag}=${example}`).join(" and ");
  return [
    ...disabled.map(({ effect }) => effect),
    `To change this, repeat each member's init or join command with its other flags and, for example, ${flags}.`,
  ];
}
