// Runs scripts with and without the build's inlining of helpers, and compares what they do.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { projectRoot } from "../support/paths.ts";

const { inlineCalls } = (await import(
  pathToFileURL(join(projectRoot, ".config/inlineCalls.mjs")).href
)) as { inlineCalls(script: string, hotModules: RegExp): string };

/** @returns the values that the script logs, and the result of its `main`. */
function run(script: string): unknown {
  const logged: unknown[] = [];
  const log = (value: unknown): unknown => logged[logged.push(value) - 1];
  return [new Function("log", `"use strict"; ${script}; return main();`)(log), logged];
}

const callsOf = (script: string): number => script.match(/helper/g)?.length ?? 0;

const inlined = {
  "arguments are evaluated once and in order": `
    var helper = (a, b) => b + a + b;
    function main() { return helper(log(1), log(2)); }`,
  "nested and neighbouring calls keep their own variables": `
    function helper(a, b) { const sum = a + b; return sum * a; }
    function main() { return helper(helper(1, 2), helper(3, helper(4, 5))) - helper(6, 7); }`,
  "an assigned parameter does not change the argument": `
    function helper(a) { a++; return { a }; }
    function main() { let a = 1; return [helper(a), a]; }`,
  "patterns and defaults are applied after all arguments": `
    function helper({ a, b: [c], d = log(4) }, e = a + 1, f) { return [a, c, d, e, f]; }
    function main() { return [helper({ a: 1, b: [2] }, log(undefined)), helper({ a: 1, b: [], d: 5 }, 6, 7)]; }`,
  "an early return skips the remaining statements": `
    function helper(a) { let b; if (a > 1) { if (a > 2) return; b = log(a); } else log(0); log(b); return a; }
    function main() { return [3, 2, 1].map((n) => helper(n)); }`,
  "a returned function is not called as a method": `
    var helper = (object) => object.f;
    function main() { return helper({ f() { return this === undefined; } })(); }`,
  "private methods and getters use their own class": `
    class A { #n = 1; get #helper() { return this.#n++; } run() { return [this.#helper, this.#helper]; } }
    class B { #helper(a) { return -a; } run() { return this.#helper(2); } }
    function main() { return [new A().run(), new B().run()]; }`,
  "comments and line breaks in a helper do not affect the caller": `
    function helper(a) {
      return a + // one
        1;
    }
    function main() { return helper(1) * 2; }`,
  "a call that spans several lines keeps them": `
    var helper = (a, b) => a - b;
    function main() { return helper(
      log(3),
      log(2)
    ); }`,
  "the caller's own names do not collide with the new variables": `
    var helper = (a) => a + 1;
    function main() { const $0 = 5; return [helper(1), $0]; }`,
  "an anonymous function does not take the name of a variable": `
    var helper = (f) => f.name;
    function main() { return [helper(() => {}), helper(class {})]; }`,
  "a recursive helper still ends": `
    function helper(n) { return n === 0 ? 0 : helper(n - 1) + n; }
    function main() { return helper(4); }`,
};

const kept = {
  "is assigned again": `var helper = () => 1; function main() { helper = () => 2; return helper(); }`,
  "captures a variable": `var helper; function main() { { const a = 1; helper = () => a; } return helper(); }`,
  "creates a function": `var helper = (a) => () => a; function main() { return [helper(1), helper(2)].map((f) => f()); }`,
  "has a loop": `function helper(a) { while (a < 3) a++; return a; } function main() { return helper(0); }`,
  "reads its arguments": `function helper(a) { return arguments.length; } function main() { return helper(1); }`,
  "gets a further argument": `var helper = () => 1; function main() { return helper(log(2)); }`,
  "has a name of its own": `var helper = function self(n) { return n && self(n - 1); }; function main() { return helper(2); }`,
  "returns the tag of a template": `class A { get #helper() { return log; } run() { return this.#helper\`\`; } }
    function main() { return new A().run(); }`,
  "has a setter": `class A { #n = 1; get #helper() { return this.#n; } set #helper(n) { this.#n = n; }
    run() { return ++this.#helper; } } function main() { return new A().run(); }`,
};

for (const [title, script] of Object.entries(inlined)) {
  test(`after inlining, ${title}`, () => {
    const result = inlineCalls(script, /^/);
    assert.notEqual(result, script);
    assert.deepEqual(run(result), run(script));
    assert.equal(result.split("\n").length, script.split("\n").length);
    if (!title.includes("recursive")) assert.ok(callsOf(result) < callsOf(script), result);
  });
}

for (const [condition, script] of Object.entries(kept)) {
  test(`a helper that ${condition} is not inlined`, () => {
    assert.equal(inlineCalls(script, /^/), script);
  });
}

test("calls outside the hot modules are not inlined", () => {
  const script =
    "// a.js\nvar helper = () => 1;\nvar a = () => helper();\n// b.js\nvar b = () => helper();";
  assert.match(
    inlineCalls(script, /b\.js/),
    /var a = \(\) => helper\(\);\s+var b = \(\) => \(0, 1\);/,
  );
});
