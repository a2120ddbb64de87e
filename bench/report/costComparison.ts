// The verdict of the specialized commands, which print their figures for one server after another.
import { spreadOf } from "../pairs.ts";
import { type CaseRatio, conclusionLines, conclusionOf, singleRunsDoubt } from "./conclusion.ts";

interface Sample {
  readonly side: string;
  /** Of the case. */
  readonly name: string;
  /** By the name of the measure. Lower is better. */
  readonly costs: Readonly<Record<string, number>>;
  readonly hasFailed?: boolean;
}

export class CostComparison {
  readonly #samples: Sample[] = [];

  add(sample: Sample): void {
    this.#samples.push(sample);
  }

  /** Prints nothing unless there are two sides. */
  printVerdict(): void {
    const samples = this.#samples;
    const [first, second] = new Set(samples.map(({ side }) => side));
    if (first === undefined || second === undefined) return;
    const failures = samples.filter(({ hasFailed }) => hasFailed);
    const cases = [...new Set(samples.map(({ name }) => name))];
    const ratioOf = (measure: string, name: string): readonly CaseRatio[] => {
      const [own, other] = [first, second].map((side) =>
        spreadOf(
          samples
            .filter((one) => one.side === side && one.name === name)
            .flatMap(({ costs }) => costs[measure] || []),
        ),
      );
      if (!own || !other || failures.some((one) => one.name === name)) return [];
      return [
        {
          name,
          ratio: own.median / other.median,
          isNoise: own.min <= other.max && other.min <= own.max,
        },
      ];
    };
    const measures = [...new Set(samples.flatMap(({ costs }) => Object.keys(costs)))].map(
      (name) => ({
        name,
        better: "lower" as const,
        ratios: cases.flatMap((one) => ratioOf(name, one)),
      }),
    );
    const doubts = [samples.length <= 2 * cases.length && singleRunsDoubt];
    console.log(
      conclusionLines([conclusionOf({ first, second, measures, failures, doubts })]).join("\n"),
    );
  }
}
