// A field for a value, as text or as hex.

import { decode, encode, hex } from "../lib/bytes.js";
import { h } from "../lib/dom.js";
import { button } from "../lib/ui.js";
import { parse, toJson } from "./tree.js";
import { Value } from "./value.js";
import { yamlMistake } from "./yaml.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */

export class Editor {
  text = h("textarea", { spellcheck: "false", wrap: "off", "aria-label": "Value" });
  #numbers = h("pre", { class: "numbers", "aria-hidden": "true" });
  #lines = 0;
  #isHex = h("input", { type: "checkbox" });
  #isCrlf = h("input", { type: "checkbox" });

  /**
   * @param {Bytes} original
   * @param {(title: string, advice: string) => void} say
   */
  constructor(original, say) {
    this.original = new Value(original);
    this.say = say;
    this.#isHex.checked = !this.original.isText;
    this.#put(original);
    this.#isHex.addEventListener("change", () => this.#convert());
    for (const event of ["input", "scroll"]) this.text.addEventListener(event, () => this.#number());
    this.parts = [
      h("div", { class: "editor" }, this.#numbers, this.text),
      h(
        "div",
        { class: "row" },
        button("Format JSON", () => this.#format()),
        h("label", {}, this.#isCrlf, " Lines end with CRLF"),
        h("label", {}, this.#isHex, " The value is in hex"),
      ),
    ];
  }

  /** Returns `null` if it is not valid hex. */
  value(isHex = this.#isHex.checked) {
    if (!isHex) return encode(this.#isCrlf.checked ? this.text.value.replaceAll("\n", "\r\n") : this.text.value);
    const digits = this.text.value.replace(/\s/g, "");
    const isValid = digits.length % 2 === 0 && !/[^0-9a-f]/i.test(digits);
    return isValid ? digits.replace(/../g, (it) => String.fromCharCode(Number.parseInt(it, 16))) : null;
  }

  /**
   * Checks the value in the format that its key or its earlier value suggest.
   * @param {Bytes} key
   */
  mistake(key) {
    const { tree, formats, isText } = this.original;
    const text = decode(this.value() ?? "") ?? "";
    const isYaml = /\.ya?ml$/.test(key) || (!tree && formats.includes("yaml"));
    const isJson = key.endsWith(".json") || (isText && tree) || /^\s*\{\s*"/.test(text);
    const reason = isYaml ? yamlMistake(text) : isJson && jsonMistake(text);
    return reason ? { title: `The value is not valid ${isYaml ? "YAML" : "JSON"}`, reason } : null;
  }

  /** @param {Bytes} value */
  #put(value) {
    const rows = () =>
      hex(value, " ")
        .replace(/ (.{47})/g, "$1\n")
        .replaceAll("\n ", "\n");
    this.text.value = this.#isHex.checked ? rows().trim() : (decode(value) ?? "");
    this.#isCrlf.checked = new Value(value).isCrlf;
    this.#isCrlf.disabled = this.#isHex.checked;
    this.#number();
  }

  /** Keeps a number beside each line. */
  #number() {
    const count = this.text.value.split("\n").length;
    if (count !== this.#lines) this.#numbers.textContent = Array.from({ length: count }, (_, at) => at + 1).join("\n");
    this.#lines = count;
    this.#numbers.scrollTop = this.text.scrollTop;
  }

  #convert() {
    const value = this.value(!this.#isHex.checked);
    if (value !== null && (this.#isHex.checked || new Value(value).isText)) return this.#put(value);
    this.#isHex.checked = true;
    this.say(
      "This value cannot be edited as text",
      "It has control characters or mixed ends of lines, or is not UTF-8.",
    );
  }

  #format() {
    const tree = parse(this.text.value);
    if (!tree) return this.say("The value is no JSON object or array", jsonMistake(this.text.value) ?? "");
    this.text.value = toJson(tree) + (this.text.value.endsWith("\n") ? "\n" : "");
    this.#number();
  }
}

/** @param {string} text */
function jsonMistake(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return `${error instanceof Error ? error.message : error}.`;
  }
}
