// Shows a value as JSON, YAML, text or hex.

import { decode, encode, hex } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { empty, footer, marked } from "../lib/ui.js";
import { object } from "./kubernetes.js";
import { parse, toJson, toYaml } from "./tree.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {"json" | "yaml" | "text" | "hex"} Format */

/** How much of a value is shown. The download has all of it. */
export const LINES_MAX = 2000;
export const LINE_BYTES_MAX = 10_000;

const HEX_COLUMNS = 16;

/** A value, with the formats that it can be shown in. */
export class Value {
  /** @param {Bytes} bytes */
  constructor(bytes) {
    const text = decode(bytes);
    const kubernetes = object(bytes);
    this.bytes = bytes;
    this.tree = kubernetes?.tree ?? parse(text ?? "");
    this.kind = kubernetes?.kind ?? kindOf(this.tree);
    /** Whether there are several lines, which all end with CRLF. */
    this.isCrlf = bytes.includes("\r\n") && !/(?<!\r)\n/.test(bytes);
    const plain = this.isCrlf ? text?.replaceAll("\r\n", "\n") : text;
    /** A text field would change other values: it drops carriage returns, and hides control characters. */
    this.isText = typeof plain === "string" && !/[^\P{Cc}\n\t]/u.test(plain);
    const isYaml = this.isText && /^(?:---\n|#.*\n)*(?:- )?[\w.-]+:(?: .*)?\n./.test(plain ?? "");
    /** @type {Format[]} The best one first. */
    this.formats = this.isText || /^[\t\n\r -~]*$/.test(bytes) ? ["text", "hex"] : ["hex", "text"];
    if (kubernetes) this.formats.unshift("yaml", "json");
    else if (this.tree) this.formats.unshift("json", "yaml");
    else if (isYaml) this.formats.unshift("yaml");
  }

  /**
   * Returns the wanted format if it is possible, and otherwise the best one.
   * @param {string} wanted
   */
  format(wanted) {
    return this.formats.find((it) => it === wanted) ?? this.formats[0] ?? "hex";
  }

  /**
   * @param {Format} format
   * @returns {Bytes[]}
   */
  lines(format) {
    if (format === "hex") return dump(this.bytes);
    if (this.tree && format !== "text")
      return encode(
        format === "json"
          ? toJson(this.tree)
          : toYaml(this.kind ? withoutManagedFields(this.tree) : this.tree).join("\n"),
      ).split("\n");
    return this.bytes.split("\n");
  }

  /** @param {Format} format */
  render(format) {
    if (this.bytes === "") return [empty("The value is empty")];
    const lines = this.lines(format);
    const shown = lines.slice(0, LINES_MAX).map((it) => h("div", {}, line(it, format)));
    const rest =
      lines.length > LINES_MAX &&
      footer(`${number(LINES_MAX)} of ${number(lines.length)} lines. Download the value for the rest.`);
    return [h("pre", { class: `value ${format}`, tabindex: 0, "aria-label": "Value" }, shown), rest];
  }
}

/**
 * Custom resources of Kubernetes are stored as JSON.
 * @param {import("./tree.js").Tree | null} tree
 */
function kindOf(tree) {
  const members = new Map(tree && typeof tree !== "string" && "members" in tree ? tree.members : []);
  const [version, kind] = [members.get("apiVersion"), members.get("kind")];
  return typeof version === "string" && typeof kind === "string" ? `${version} ${kind}` : "";
}

/**
 * These are longer than the rest of an object, so `kubectl` hides them, too.
 * @param {import("./tree.js").Tree} tree
 * @returns {import("./tree.js").Tree}
 */
function withoutManagedFields(tree) {
  if (typeof tree === "string" || !("members" in tree)) return tree;
  const hidden = { literal: "… # see JSON" };
  return {
    members: tree.members.map(([name, value]) => [
      name,
      name === "managedFields" ? hidden : name === "metadata" ? withoutManagedFields(value) : value,
    ]),
  };
}

/** @param {Bytes} bytes */
function dump(bytes) {
  return Array.from({ length: Math.ceil(bytes.length / HEX_COLUMNS) }, (_, row) => {
    const part = bytes.slice(row * HEX_COLUMNS, (row + 1) * HEX_COLUMNS);
    const offset = (row * HEX_COLUMNS).toString(16).padStart(6, "0");
    return `${offset} ${hex(part, " ").padEnd(3 * HEX_COLUMNS)}  ${part.replace(/[^ -~]/g, ".")}`;
  });
}

/**
 * Shows one line, with colours for names and values.
 * @param {Bytes} whole
 * @param {Format} format
 */
export function line(whole, format) {
  const bytes = whole.slice(0, LINE_BYTES_MAX);
  const cut =
    whole.length > bytes.length &&
    h("span", { class: "escape" }, ` and ${number(whole.length - bytes.length)} more bytes`);
  /**
   * @param {string} style
   * @param {Bytes} part
   */
  const span = (style, part) => h("span", { class: style }, marked(part, "\t"));
  if (format === "hex") return [span("quiet", bytes.slice(0, 6)), bytes.slice(6)];
  if (format === "text") return [span("", bytes), cut];
  const [, start = "", name = "", rest = ""] =
    /^([ -]*)((?:"(?:[^"\\]|\\.)*"|[\w/.@:-]+):(?= |$))?(.*)$/s.exec(bytes) ?? [];
  const isLiteral = /^ ?(?:-?\d[\d.e+-]*|true|false|null),?$/i.test(rest);
  return [
    start,
    span("name", name),
    span(isLiteral ? "literal" : /^ ?[[\]{}|,-]*$/.test(rest) ? "quiet" : "string", rest),
    cut,
  ];
}
