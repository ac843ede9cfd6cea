// Line charts of the last two minutes.

import { h, svg } from "./dom.js";

const PERIOD_MS = 120_000;
const SHORTEST_MS = 20_000;
const [WIDTH, HEIGHT] = [600, 120];

export class Chart {
  /** @type {{at: number, values: (number | null)[]}[]} */
  #points = [];

  /**
   * @param {string[]} names One for each line.
   * @param {(value: number) => string} format
   * @param {number} smallest The least height of the scale.
   */
  constructor(names, format, smallest) {
    this.names = names;
    this.format = format;
    this.smallest = smallest;
  }

  /** @param {(number | null)[]} values `null` leaves a gap. */
  add(values) {
    const at = Date.now();
    this.#points = [...this.#points.filter((it) => at - it.at <= PERIOD_MS), { at, values }];
  }

  draw() {
    const now = this.#points.at(-1)?.at ?? 0;
    const period = Math.max(SHORTEST_MS, now - (this.#points[0]?.at ?? 0));
    const top = roundUp(Math.max(this.smallest, ...this.#points.flatMap((it) => it.values.map(Number))));
    const lines = this.names.map((_, line) => {
      const steps = this.#points.map(({ at, values }, position) => {
        const value = values[line] ?? null;
        if (value === null) return "";
        const point = `${(WIDTH * (1 - (now - at) / period)).toFixed(1)} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
        return (this.#points[position - 1]?.values[line] ?? null) === null ? `M${point}h0` : `L${point}`;
      });
      return svg("path", { class: `line series-${line}`, d: steps.join("") });
    });
    const legend = this.names.map((name, line) => {
      const value = this.#points.at(-1)?.values[line] ?? null;
      return h(
        "span",
        { class: `legend series-${line}` },
        name,
        " ",
        h("strong", {}, value === null ? "–" : this.format(value)),
      );
    });
    const grid = svg("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join("") });
    return h(
      "div",
      { class: "chart" },
      h("div", { class: "legends" }, legend),
      h(
        "div",
        { class: "scale" },
        [top, top / 2, 0].map((it) => h("span", {}, this.format(it))),
      ),
      svg(
        "svg",
        { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
        grid,
        lines,
      ),
      h("div", { class: "times" }, h("span", {}, `${Math.round(period / 1000)} s ago`), h("span", {}, "now")),
    );
  }
}

/** @param {number} value */
function roundUp(value) {
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * ([1, 2, 4, 6, 8].find((it) => it * unit >= value) ?? 10);
}
