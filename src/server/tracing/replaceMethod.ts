// Wraps a method of one object, so that its class needs no hooks and pays nothing otherwise.

type Method<Args extends unknown[], Result> = (...args: Args) => Result;

/**
 * @param wrap receives the bound method, and returns its replacement.
 * @returns a function that ends the replacement.
 */
export function replaceMethod<Name extends string, Args extends unknown[], Result>(
  object: Record<Name, Method<Args, Result>>,
  name: Name,
  wrap: (original: Method<Args, Result>) => Method<NoInfer<Args>, NoInfer<Result>>,
): () => void {
  const original = object[name];
  const bound: Method<Args, Result> = (...args) => original.apply(object, args);
  let current = wrap(bound);
  const replacement: Method<Args, Result> = (...args) => current(...args);
  object[name] = replacement;

  return () => {
    // A later replacement, such as an injected fault, still calls this one.
    current = bound;
    if (object[name] === replacement) object[name] = original;
  };
}
