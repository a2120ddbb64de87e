// Numbers and times as the page writes them.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const small = new Intl.NumberFormat("en", {
  maximumSignificantDigits: 2,
  maximumFractionDigits: 2,
  roundingPriority: "lessPrecision",
});
const day = new Intl.DateTimeFormat("en", { dateStyle: "medium" });
const clock = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });

export const numberText = (value: number): string => (value < 10 ? small : whole).format(value);

/** The noun agrees with the number as it is shown, so 1.04 takes the singular. */
export const inflect = (count: number, singular: string, plural = `${singular}s`): string =>
  numberText(count) === "1" ? singular : plural;

export const counted = (count: number, singular: string, plural?: string): string =>
  `${numberText(count)} ${inflect(count, singular, plural)}`;

/** The time of day, with the date unless that is today. */
export function clockText(atMs: number): string {
  // Another program may have written the time.
  if (Number.isNaN(new Date(atMs).getTime())) return "an invalid time";

  const isToday = day.format(atMs) === day.format(Date.now());
  return isToday ? clock.format(atMs) : `${day.format(atMs)}, ${clock.format(atMs)}`;
}
