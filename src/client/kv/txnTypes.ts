// The types that give each operation of a `txn` its own result type. They record what was added to
// the builder in optional properties that never exist at run time. All builders and all operations
// therefore remain assignable to each other.
import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { TxnOpResult, TxnResult } from "./results.ts";

/** An operation whose result has this kind. */
export type Op<Kind extends TxnOpResult["kind"]> = RequestOp & {
  readonly [Name in `~${Kind}`]?: never;
};

/**
 * Records the first call of a builder's method. Operations of later calls have the general type.
 */
export type With<Builder, Name extends string, Value> = Name extends keyof Builder
  ? Builder
  : Builder & { readonly [Key in Name]?: Value };

type KindOf<Name> = Name extends `~${infer Kind}` ? Kind : never;

/** The fields are those of the operation. `kind` stays general, so that a program may test it. */
type OpResult<Operation> = Operation extends unknown
  ? [KindOf<keyof Operation>] extends [never]
    ? TxnOpResult
    : TxnOpResult & Omit<Extract<TxnOpResult, { kind: KindOf<keyof Operation> }>, "kind">
  : never;

/** A program may have added any operation to an array, so only a fixed list has known results. */
type OpResults<Ops> = Ops extends readonly [infer First, ...infer Rest]
  ? readonly [OpResult<First>, ...OpResults<Rest>]
  : readonly TxnOpResult[];

interface Branch<Succeeded, Results extends readonly TxnOpResult[]> extends TxnResult {
  readonly succeeded: Succeeded & boolean;
  readonly results: Results;
}

type ResultsOf<Builder, Name> = Name extends keyof Builder
  ? OpResults<NonNullable<Builder[Name]>>
  : readonly TxnOpResult[];

/** With conditions, testing `succeeded` selects the results of one branch. */
export type ResultOf<Builder> = [Extract<keyof Builder, "~if" | "~else">] extends [never]
  ? Branch<boolean, ResultsOf<Builder, "~then">>
  : Branch<true, ResultsOf<Builder, "~then">> | Branch<false, ResultsOf<Builder, "~else">>;
