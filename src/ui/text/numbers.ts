// Numbers and times as the page writes them.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const small = new Intl.NumberFormat("en", {
  maximumSignificantDigits: 2,
  maximumFractionDigits: 2,
  roundingPriority: "lessPrecision",
});
const clock = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });

export const numberText = (value: number): string => (value < 10 ? small : whole).format(value);

export const counted = (count: number, noun: string): string =>
  `${numberText(count)} ${noun}${count === 1 ? "" : "s"}`;

export const clockText = (atMs: number): string => clock.format(atMs);

/** "45 s", "4:05", "2:00:00" */
export function durationText(sec: number): string {
  if (sec < 60) return `${sec} s`;
  const parts = [Math.floor(sec / 3_600), Math.floor(sec / 60) % 60, sec % 60];
  return parts
    .map((part) => `${part}`.padStart(2, "0"))
    .join(":")
    .replace(/^[0:]+/, "");
}
