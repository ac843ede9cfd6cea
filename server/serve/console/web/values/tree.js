// Structured values, and their text as JSON and as YAML. JSON.parse would round large numbers, reorder
// members and drop repeated ones, so values are parsed here.

/** @typedef {string | {literal: string} | {items: Tree[]} | {members: [string, Tree][]}} Tree */

/** Deeper values are shown as text. */
const DEPTH_MAX = 100;

/**
 * Returns `null` unless the text is a JSON object or array.
 * @param {string} text
 * @returns {Tree | null}
 */
export function parse(text) {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
    const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s,:[\]{}]+/g) ?? [];
    return take(tokens.reverse(), 0);
  } catch {
    return null;
  }
}

/**
 * @param {string[]} tokens Of valid JSON, the next one last.
 * @param {number} depth
 * @returns {Tree}
 */
function take(tokens, depth) {
  if (depth > DEPTH_MAX) throw new RangeError("too deep");
  const token = tokens.pop() ?? "";
  if (token !== "[" && token !== "{") return token.startsWith('"') ? JSON.parse(token) : { literal: token };
  /** @type {[string, Tree][]} */
  const members = [];
  while (tokens.at(-1) !== "]" && tokens.at(-1) !== "}") {
    members.push([token === "{" ? JSON.parse(tokens.pop() ?? "") : "", take(tokens, depth + 1)]);
  }
  tokens.pop();
  return token === "{" ? { members } : { items: members.map(([, item]) => item) };
}

/**
 * @param {Tree} tree
 * @param {string} indent
 * @returns {string}
 */
export function toJson(tree, indent = "") {
  if (typeof tree === "string") return JSON.stringify(tree);
  if ("literal" in tree) return tree.literal;
  const inner = `${indent}  `;
  const [open, close] = "items" in tree ? "[]" : "{}";
  const parts =
    "items" in tree
      ? tree.items.map((it) => toJson(it, inner))
      : tree.members.map(([name, it]) => `${JSON.stringify(name)}: ${toJson(it, inner)}`);
  return parts.length ? `${open}\n${inner}${parts.join(`,\n${inner}`)}\n${indent}${close}` : `${open}${close}`;
}

/**
 * @param {Tree} tree
 * @returns {string[]} The lines.
 */
export function toYaml(tree) {
  if (typeof tree === "string") return yamlString(tree);
  if (!isBlock(tree)) return [toJson(tree)];
  if ("items" in tree) return tree.items.flatMap((it) => toYaml(it).map((line, at) => (at ? "  " : "- ") + line));
  return tree.members.flatMap(([name, value]) => {
    const lines = toYaml(value);
    const label = `${isPlain(name) ? name : JSON.stringify(name)}:`;
    if (!isBlock(value)) return lines.map((line, at) => (at ? `  ${line}` : `${label} ${line}`));
    return [label, ...lines.map((line) => ("items" in value ? line : `  ${line}`))];
  });
}

/**
 * @param {Tree} tree
 * @returns {tree is {items: Tree[]} | {members: [string, Tree][]}}
 */
function isBlock(tree) {
  return typeof tree !== "string" && !("literal" in tree) && ("items" in tree ? tree.items : tree.members).length > 0;
}

/** @param {string} text */
const isPlain = (text) =>
  /^[a-z_/][\w/.@-]*(?:[ :][\w/.@-]+)*$/i.test(text) && !/^(?:true|false|null|yes|no|on|off|y|n)$/i.test(text);

/** @param {string} text */
function yamlString(text) {
  const lines = text.replace(/\n$/, "").split("\n");
  const isBlockText = lines.length > 1 && /^\S/.test(text) && lines.at(-1) && !lines.some((it) => /\p{Cc}/u.test(it));
  if (isBlockText) return [text.endsWith("\n") ? "|" : "|-", ...lines];
  return [isPlain(text) ? text : JSON.stringify(text)];
}
