// Replaces calls of trivial helpers in a bundle by their bodies. V8 does the same, but only after thousands of calls,
// which a new or lightly loaded member does not reach.
//
//   const padTo8 = (count) => (count + 7) & ~7;
//   length = padTo8(bytes.length);      becomes      length = ($0 = bytes.length, ($0 + 7) & ~7);
//
// A helper is a top-level function, or a private method or getter that is used through `this`. It is trivial if it is
// short and can be written as one expression: it has no loop, `throw` or nested function. Its parameters and variables
// become variables of the caller, so everything is evaluated once and in the original order. Lines keep their numbers.
import { parseSync, visitorKeys } from "oxc-parser";

/** Most syntax nodes of a trivial helper: about five lines. */
const nodesMax = 70;
/** Nodes that cannot be moved into an expression of another function. */
const unsupported = /^(?!(Block|Expression|If|Return)Statement).*Statement$|Function|^Class|^Super$|^MetaProperty$|^RestElement$/;

/**
 * @param script output of esbuild without minified names, in which no local name hides a top-level or global one.
 * @param hotModules only calls in the modules with a matching path are replaced, since the script grows.
 * @returns a script with the same behaviour, except that stack traces lack the helpers.
 */
export function inlineCalls(script, hotModules) {
  const { program, comments, errors } = parseSync("bundle.cjs", script, { preserveParens: true });
  if (errors.length > 0) throw new Error(errors[0].message);
  const text = withoutComments(script, comments);
  const nodes = descendants(program);
  const helpers = findHelpers(nodes);
  const takenNames = new Set(nodes.filter(isVariable).map(({ name }) => name));
  const unusedName = (name) => (takenNames.has(name) ? unusedName(`$${name}`) : name);
  // esbuild starts each module with a comment that names its file.
  const modules = comments.filter(({ type, value }) => type === "Line" && /^ \S+\.[cm]?[jt]s$/.test(value));
  const isHot = ({ start }) => hotModules.test(modules.findLast(({ end }) => end < start)?.value ?? "");

  /**
   * @param scope `variables` collects those that the enclosing function must declare, and is missing where none can be
   * declared. The first `usedCount` of them belong to enclosing calls. Within a helper, `names` maps its own names to
   * variables. `callers` prevents endless recursion.
   */
  function print(node, scope) {
    if (isVariable(node) && scope.names?.has(node.name)) return scope.names.get(node.name);
    if (node.shorthand && scope.names) return `${node.key.name}: ${print(node.value, scope)}`;
    if (/Function/.test(node.type)) return printFunction(node);
    if (node.type === "ClassBody") return printChildren(node, (child) => print(child, {}));
    const helper = scope.variables && helperOf(node, helpers);
    if (!helper || scope.callers.includes(helper)) return printChildren(node, (child) => print(child, scope));
    const call = printCall(helper, node.arguments ?? [], scope);
    return `(${call}${"\n".repeat(lineCount(text.slice(node.start, node.end)) - lineCount(call))})`;
  }

  function printChildren(node, printChild) {
    let result = "";
    let offset = node.start;
    for (const child of node.children) {
      result += text.slice(offset, child.start) + printChild(child);
      offset = child.end;
    }
    return result + text.slice(offset, node.end);
  }

  function printFunction(node) {
    // A suspended function would keep the values of the variables in memory.
    const variables = node.async || node.generator || !isHot(node) ? undefined : [];
    let body = print(node.body, { variables, usedCount: 0, callers: [node] });
    if (variables?.length > 0)
      body = node.expression ? `{ var ${variables}; return ${body}; }` : `${body.slice(0, -1)}; var ${variables}; }`;
    return printChildren(node, (child) => (child === node.body ? body : print(child, {})));
  }

  function printCall(helper, args, caller) {
    const { variables } = caller;
    let { usedCount } = caller;
    const newVariable = () => (variables[usedCount] = unusedName(`$${usedCount++}`));
    const names = new Map(helper.names.map((name) => [name, newVariable()]));
    const places = helper.params.map((param) => names.get(param.name) ?? newVariable());
    const scope = { variables, usedCount, names, callers: [...caller.callers, helper] };
    const printArgument = (arg) => {
      const value = print(arg, { ...caller, usedCount });
      // An anonymous function would take the name of the variable.
      return /Function|Class/.test(arg.type) ? `(0, ${value})` : value;
    };
    const values = places.map((place, i) => `${place} = ${args[i] ? printArgument(args[i]) : "void 0"}`);
    const patterns = helper.params.flatMap((param, i) => {
      if (param.type === "Identifier") return [];
      if (param.type !== "AssignmentPattern") return `(${print(param, scope)} = ${places[i]})`;
      return `(${print(param.left, scope)} = ${places[i]} !== void 0 ? ${places[i]} : ${print(param.right, scope)})`;
    });
    const body = helper.expression ? print(helper.body, scope) : printStatements([helper.body], scope);
    // The leading 0 keeps a resulting function from being called as a method.
    return [0, ...values, [...patterns, body].join(", ").replaceAll("\n", " ")].join(", ");
  }

  /** @returns an expression that runs the statements and has the value that they return. */
  function printStatements([first, ...rest], scope) {
    if (first === undefined) return "void 0";
    if (first.type === "BlockStatement") return printStatements([...first.body, ...rest], scope);
    if (first.type === "ReturnStatement") return first.argument ? `(${print(first.argument, scope)})` : "void 0";
    let effect;
    if (first.type === "IfStatement") {
      const mayReturn = descendants(first).some(({ type }) => type === "ReturnStatement");
      const branch = (statement) => printStatements([statement ?? [], mayReturn ? rest : []].flat(), scope);
      effect = `((${print(first.test, scope)}) ? ${branch(first.consequent)} : ${branch(first.alternate)})`;
      if (mayReturn) return effect;
    } else if (first.type === "ExpressionStatement") effect = print(first.expression, scope);
    else effect = first.declarations.map(({ id, init }) => `(${print(id, scope)} = ${init ? print(init, scope) : "void 0"})`);
    return `(${effect}, ${printStatements(rest, scope)})`;
  }

  return text.slice(0, program.start) + print(program, {}) + text.slice(program.end);
}

/** @returns the trivial helpers by `keyOf` their names. */
function findHelpers(nodes) {
  const helpers = new Map();
  for (const name of nodes) {
    if (!isDefined(name)) continue;
    const key = keyOf(name);
    const { parent } = name;
    const isMethod = parent.type === "MethodDefinition" && !parent.static && parent.kind !== "set";
    const value = parent.type === "FunctionDeclaration" ? parent : (parent.value ?? parent.init ?? parent.right);
    // A second definition is a setter or a later assignment.
    const isHelper = !helpers.has(key) && (isMethod || isTopLevel(parent)) && /Function/.test(value?.type ?? "");
    helpers.set(key, isHelper ? asHelper(value, isMethod) : undefined);
  }
  return helpers;
}

function asHelper(node, isMethod) {
  const inner = [...node.params, node.body].flatMap((child) => descendants(child));
  const isUnsupported = ({ type, kind, name, value }) =>
    unsupported.test(type) ||
    (type === "VariableDeclaration" && kind !== "const" && kind !== "let") ||
    (type === "ThisExpression" && !isMethod) ||
    (type === "TemplateElement" && value.raw.includes("\n")) ||
    name === "arguments";
  const hasInnerName = node.type === "FunctionExpression" && node.id !== null;
  if (node.async || node.generator || hasInnerName || inner.length > nodesMax || inner.some(isUnsupported)) return undefined;
  const declared = [...node.params, ...inner.filter(({ type }) => type === "VariableDeclarator").map(({ id }) => id)];
  return Object.assign(node, { names: [...new Set(declared.flatMap(namesIn))] });
}

/** The names that a parameter or a declaration introduces. */
function namesIn(pattern) {
  if (pattern === null) return [];
  if (pattern.type === "Identifier") return [pattern.name];
  return (pattern.properties ?? pattern.elements ?? [pattern.value ?? pattern.left]).flatMap(namesIn);
}

/** The helper that this call or property access runs, if any. */
function helperOf(node, helpers) {
  const isCall = node.type === "CallExpression";
  const target = isCall ? node.callee : node;
  const isPrivate = target.object?.type === "ThisExpression" && target.property.type === "PrivateIdentifier";
  if (!isPrivate && !(isCall && target.type === "Identifier")) return undefined;
  const helper = helpers.get(keyOf(isPrivate ? target.property : target));
  if (helper === undefined || (helper.parent.kind === "get") === isCall) return undefined;
  if (!isCall) return (node.parent.callee ?? node.parent.tag) === node ? undefined : helper;
  const { arguments: args } = node;
  return args.length <= helper.params.length && args.every(({ type }) => type !== "SpreadElement") ? helper : undefined;
}

/** Identifies a top-level name, or a private name within its class. */
function keyOf(name) {
  if (name.type === "Identifier") return name.name;
  let body = name;
  while (body.type !== "ClassBody") body = body.parent;
  return `${body.start}#${name.name}`;
}

/** Whether this name is given a value here. */
function isDefined(name) {
  const { parent } = name;
  if (name.type === "PrivateIdentifier") return parent.key === name;
  if (!isVariable(name)) return false;
  if (parent.type === "VariableDeclarator") return parent.id === name && parent.init !== null;
  const isInPattern = parent.type === "ArrayPattern" || parent.parent?.type === "ObjectPattern";
  return isInPattern || parent.id === name || (parent.left === name && /^Assignment|^For/.test(parent.type));
}

/** Whether the definition is a statement of the script, or of a module that esbuild initializes on first use. */
function isTopLevel(definition) {
  const { parent: block } = definition.type === "FunctionDeclaration" ? definition : definition.parent;
  if (definition.type !== "AssignmentExpression") return block?.type === "Program";
  return definition.operator === "=" && block.parent?.parent?.parent?.parent?.callee?.name === "__esm";
}

/** Whether the node is a variable, and not the name of a property. */
function isVariable(node) {
  if (node.type !== "Identifier") return false;
  const { key, property, computed } = node.parent;
  return computed || (key !== node && property !== node);
}

/** @returns the node and all nodes within it, each with its `parent` and its `children` in the order of the text. */
function descendants(node, found = []) {
  found.push(node);
  node.children ??= (node.shorthand ? ["value"] : visitorKeys[node.type])
    .flatMap((key) => node[key] ?? [])
    .filter((child) => child !== null)
    .sort((a, b) => a.start - b.start);
  for (const child of node.children) {
    child.parent = node;
    descendants(child, found);
  }
  return found;
}

function lineCount(text) {
  return text.split("\n").length;
}

/** Replaces comments by spaces, since a line comment cannot be moved into the middle of a line. */
function withoutComments(script, comments) {
  const parts = comments.map(
    ({ start, end }, i) => script.slice(comments[i - 1]?.end ?? 0, start) + script.slice(start, end).replace(/[^\n]/g, " "),
  );
  return parts.join("") + script.slice(comments.at(-1)?.end ?? 0);
}
