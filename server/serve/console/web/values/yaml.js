// Finds the common mistakes in YAML. It is no parser, and misses others.

const KEY = /^("(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[^\s"'[{#|>](?:(?! #).)*?) *:(?:\s+|$)/;
const TOKEN = /"(?:[^"\\]|\\[\s\S])*"|'(?:[^']|'')*'|#.*|[[\]{},:"']|(?:[^\s[\]{},:]|:(?=\S)|[ \t]+(?=[^\s#]))+/y;

/**
 * Returns the first mistake, or `null`.
 * @param {string} text
 */
export function yamlMistake(text) {
  const lines = text.split(/\r?\n/);
  /** @type {{column: number, keys: Set<string>}[]} The open maps and lists. A list has its column plus a half. */
  let levels = [];
  for (let at = 0; at < lines.length; at++) {
    const [, indent = "", content = ""] = /^([ \t]*)(.*)$/s.exec(lines[at] ?? "") ?? [];
    const mistake = (/** @type {string} */ what) => `Line ${at + 1} ${what}.`;
    if (indent === "" && /^(?:---|\.\.\.|%)/.test(content)) levels = [];
    if (/^(?:#|$)/.test(content) || (indent === "" && /^(?:---|\.\.\.|%)/.test(content))) continue;
    if (indent.includes("\t")) return mistake("is indented with a tab");
    const [dashes = ""] = /^(?:[-?:](?: +|$))*/.exec(content) ?? [];
    const [whole = "", key] = KEY.exec(content.slice(dashes.length)) ?? [];
    const columns = [...dashes.matchAll(/\S/g)].map((it) => indent.length + it.index + 0.5);
    if (key) columns.push(indent.length + dashes.length);
    const [first = indent.length] = columns;
    const open = levels.filter((it) => it.column <= first);
    if (!columns.length && (levels.at(-1)?.column ?? -1) >= first) return mistake("has no colon after its key");
    if (open.length < levels.length && open.at(-1)?.column !== first)
      return mistake("is indented unlike its neighbours");
    const inner = columns.filter((it) => it !== open.at(-1)?.column);
    levels = [...open, ...inner.map((column) => ({ column, keys: new Set() }))];
    if (key && levels.at(-1)?.keys.has(key)) return mistake("repeats a key");
    if (key) levels.at(-1)?.keys.add(key);
    const value = content.slice(dashes.length + whole.length).replace(/^(?:[&!]\S*(?: +|$))*/, "");
    const end = endOfValue(value, lines, at, Math.floor(levels.at(-1)?.column ?? -1));
    if (typeof end === "string") return mistake(end);
    at = end;
  }
  return null;
}

/**
 * Returns the number of the last line of a value, or what is wrong with it.
 * @param {string} value Its part in the line `at`.
 * @param {string[]} lines
 * @param {number} at
 * @param {number} column That of its key.
 */
function endOfValue(value, lines, at, column) {
  if (/^(?:#|$)/.test(value)) return at;
  if (/^["'[{]/.test(value)) {
    const count = flowLines([value, ...lines.slice(at + 1)].join("\n"));
    return count === null ? "has a quote or a bracket that is not closed, or text after it" : at + count;
  }
  const isInner = (/** @type {string | undefined} */ it) =>
    it !== undefined && !(it.search(/\S/) >= 0 && it.search(/\S/) <= column);
  let last = at;
  while (isInner(lines[last + 1])) last++;
  const plain = /^[|>]/.test(value) ? [] : [value, ...lines.slice(at + 1, last + 1)];
  const hasKey = plain.some((it) => /:(?:\s|$)/.test(it.replace(/(?:^|\s)#.*/, "")));
  return hasKey ? "has a value with a colon in it or indented below it; that needs quotes" : last;
}

/**
 * Returns the number of further lines that quotes or brackets take, or `null` if they do not end well.
 * @param {string} text
 */
function flowLines(text) {
  /** @type {string[]} */
  const open = [];
  let at = 0;
  do {
    while (/\s/.test(text[at] ?? "")) at++;
    TOKEN.lastIndex = at;
    const [token] = TOKEN.exec(text) ?? [];
    if (!token || token === '"' || token === "'") return null;
    if (token === "[" || token === "{") open.push(token === "[" ? "]" : "}");
    else if ((token === "]" || token === "}") && open.pop() !== token) return null;
    at += token.length;
  } while (open.length > 0);
  return /^[ \t]*(?:#|\n|$)/.test(text.slice(at)) ? text.slice(0, at).split("\n").length - 1 : null;
}
