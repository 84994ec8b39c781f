// Draws values over time.

import { h, svg, update } from "./dom.js";
import { time } from "./format.js";
import { card } from "./widgets.js";

/** Charts are drawn in a square of this size, which the style sheet stretches. */
const SIZE = 100;
const BOX = { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none" };

/** The step whose value a plot shows. @type {WeakMap<Element, number | undefined>} */
const chosen = new WeakMap();

/** @param {number[]} values */
export const sparkline = (values) =>
  svg("svg", { ...BOX, class: "spark hue-0", "aria-hidden": true }, curve(values, Math.max(1, ...values)));

/**
 * @param {string} title
 * @param {Admin.GetActivityResponse} activity
 * @param {keyof Admin.Traffic} figure
 * @param {(value?: number) => string} format
 * @param {number} hue
 */
export function chart(title, { steps, lastMinute, endMs, stepMs }, figure, format, hue) {
  const values = steps.map((step) => step[figure]);
  const last = Math.max(values.length - 1, 0);
  const timeOf = (/** @type {number} */ step) => time(+endMs - (last - step) * stepMs);
  const peak = Math.max(0, ...values.map((value) => value ?? 0));
  const top = roundUp(peak || 1);
  const reading = (/** @type {number | undefined} */ step) => [
    h("b", {}, format(step === undefined ? lastMinute?.[figure] : values[step])),
    step === undefined ? "in the last minute" : `at ${timeOf(step)}`,
  ];
  const choose = (/** @type {Event} */ event) => {
    const plot = /** @type {Element} */ (event.currentTarget);
    const step = stepAfter(event, chosen.get(plot), last);
    const output = plot.closest("section")?.querySelector(".reading");
    chosen.set(plot, step);
    if (output) update(output, reading(step));
  };
  const controls = { tabindex: 0, onpointermove: choose, onpointerleave: choose, onkeydown: choose };
  const label = `${title} since ${timeOf(0)}, at most ${format(peak)}`;
  const plot = svg(
    "svg",
    { ...BOX, class: `hue-${hue}`, role: "img", "aria-label": label, ...controls },
    svg("path", { class: "grid", d: [0, SIZE / 2, SIZE].map((y) => `M0 ${y}H${SIZE}`).join("") }),
    curve(values, top),
  );
  const axes = [axis("y", [format(top), format(top / 2), "0"]), plot, axis("x", [timeOf(0), timeOf(last)])];
  return card(title, h("p", { class: "reading" }, reading(undefined)), h("div", { class: "chart" }, axes));
}

/** The pointer or the arrow keys choose a step. @param {Event} event @param {number | undefined} step @param {number} last */
function stepAfter(event, step, last) {
  if (event instanceof PointerEvent && event.type === "pointermove") {
    return Math.round((last * event.offsetX) / /** @type {Element} */ (event.currentTarget).clientWidth);
  }
  const move = event instanceof KeyboardEvent && { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  return move ? Math.max(0, Math.min(last, (step ?? last + 1) + move)) : undefined;
}

/** @param {string} name @param {string[]} labels */
const axis = (name, labels) =>
  h(
    "div",
    { class: name, "aria-hidden": true },
    labels.map((text) => h("span", {}, text)),
  );

/** @param {number} value */
function roundUp(value) {
  const unit = 10 ** Math.floor(Math.log10(value));
  return Math.ceil(value / unit) * unit;
}

/** A missing value leaves a gap. @param {(number | undefined)[]} values @param {number} top */
function curve(values, top) {
  let [line, area] = ["", ""];
  values.forEach((value, n) => {
    if (value === undefined) return;
    const [x, y] = [values.length > 1 ? (n * SIZE) / (values.length - 1) : SIZE, SIZE * (1 - value / top)];
    const [begins, ends] = [values[n - 1] === undefined, values[n + 1] === undefined];
    line += `${begins ? `M${x} ${y}` : ""}L${x} ${y}`;
    area += `${begins ? `M${x} ${SIZE}` : ""}L${x} ${y}${ends ? `V${SIZE}Z` : ""}`;
  });
  return [svg("path", { class: "area", d: area }), svg("path", { class: "line", d: line })];
}
