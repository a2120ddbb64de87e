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

export function durationText(sec: number): string {
  if (sec < 120) return `${sec} s`;
  if (sec < 7_200) return `${Math.floor(sec / 60)} min ${sec % 60} s`;
  return `${numberText(Math.floor(sec / 3_600))} h ${Math.floor(sec / 60) % 60} min`;
}
