// The parts that views are made of. None of them asks the node.

import { h } from "./dom.js";
import { count, grainText } from "./format.js";

/** The characters of one value that are shown. */
const JSON_LENGTH = 65_536;
const JSON_TOKENS = /"(?:[^"\\]|\\.)*"?|\{\}|\[\]|[{}[\],:]|[^\s{}[\],:"]+/gs;

/** @param {string} view @param {Record<string, string | undefined>} parameters */
export function address(view, parameters = {}) {
  const query = new URLSearchParams(
    Object.entries(parameters).flatMap(([name, value]) => (value ? [[name, value]] : [])),
  );
  return `#/${view}${query.size ? "?" : ""}${query}`;
}

/** @param {string} text @param {string} view @param {Record<string, string | undefined>} [parameters] */
export const link = (text, view, parameters) => h("a", { href: address(view, parameters) }, text);

/** @param {Admin.GrainName} [name] */
export const grainLink = (name) => (name ? link(grainText(name), "grain", { ...name }) : "–");

/** @param {string} text @param {Tone} tone */
export const badge = (text, tone = "plain") => h("span", { class: `badge ${tone}` }, text);

/** @param {string} text */
export const note = (text) => h("p", { class: "note warn" }, text);

/** @param {string[]} names */
export const missing = (names = []) =>
  names.length > 0 && note(`This is incomplete: nothing came from ${names.join(", ")}.`);

/** @param {unknown} error */
export const problem = (error) =>
  h("p", { class: "note bad", role: "alert" }, error instanceof Error ? error.message : `${error}`);

/** @param {string} text */
export const empty = (text) => h("p", { class: "empty" }, text);

/** A button without an action is disabled, but keeps the focus. @param {string} text @param {(() => unknown) | false} action @param {Attributes} [more] */
export const button = (text, action, more) =>
  h("button", { type: "button", onclick: action, "aria-disabled": !action, ...more }, text);

/** @param {string} title @param {Content} about @param {Content[]} tools */
export const heading = (title, about, ...tools) =>
  h("div", { class: "heading" }, h("div", {}, h("h1", { tabindex: -1 }, title), h("p", {}, about)), tools);

/** @param {string} title @param {Content[]} content */
export const card = (title, ...content) =>
  h("section", { "aria-label": title, tabindex: -1 }, h("h2", {}, title), content);

/** @param {Content[]} cards */
export const columns = (...cards) => h("div", { class: "columns" }, cards);

/** @param {Record<string, Content>} values */
export const facts = (values) =>
  h(
    "dl",
    {},
    Object.entries(values).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value || "–"))),
  );

/** @template Row @param {Row[]} rows @param {Listing<Row>} listing */
export function table(rows, listing) {
  if (!rows.length) return empty(listing.empty);
  const head = listing.columns.map(([name, , style]) => h("th", { scope: "col", class: style }, name));
  const body = rows.map((row) => {
    const cells = listing.columns.map(([, cell, style]) => h("td", { class: style }, cell(row, rows) || "–"));
    return h("tr", { "data-key": JSON.stringify(listing.key(row)) }, cells);
  });
  const whole = h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
  // It takes the focus, so that the arrow keys scroll it.
  return h("div", { class: "table", tabindex: 0 }, whole);
}

/** @param {string} label @param {HTMLElement} control */
export const field = (label, control) => h("label", {}, h("span", {}, label), control);

/** @param {string} name @param {string[][]} options each a value, and a text if that differs @param {string} [chosen] */
export const select = (name, options, chosen) =>
  h(
    "select",
    { name },
    options.map(([value, text]) => h("option", { value, selected: value === chosen }, text ?? value)),
  );

/** @param {(values: Record<string, string>) => unknown} submit @param {Content[]} content */
export function form(submit, ...content) {
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const values = [...new FormData(/** @type {HTMLFormElement} */ (event.target))];
    submit(Object.fromEntries(values.map(([name, value]) => [name, `${value}`])));
  };
  return h("form", { onsubmit, autocomplete: "off", spellcheck: "false" }, content);
}

/** A form whose values become the parameters of a view. @param {string} view @param {Content[]} fields */
export const filters = (view, ...fields) =>
  form((values) => (location.hash = address(view, values)), fields, h("button", { name: "show" }, "Show"));

/** Indents JSON without parsing it, so that large numbers stay exact. @param {string} text */
export function json(text, isIndented = true) {
  let depth = 0;
  const line = () => (isIndented ? new Text(`\n${"  ".repeat(Math.min(Math.max(depth, 0), 32))}`) : "");
  const shown = text.slice(0, isIndented ? JSON_LENGTH : JSON_LENGTH / 32);
  const parts = shown.match(JSON_TOKENS)?.map((token, n, all) => {
    if (token === "{" || token === "[") return (depth++, [token, line()]);
    if (token === "}" || token === "]") return (depth--, [line(), token]);
    if (token === ",") return [token, line() || " "];
    if (token === ":") return ": ";
    return h("bdi", { class: all[n + 1] === ":" ? "name" : token[0] === '"' ? "string" : "literal" }, token);
  });
  const rest = shown !== text && badge(`${count(text.length - shown.length)} more characters: use milletctl`, "warn");
  return isIndented ? h("pre", { tabindex: 0 }, parts, rest) : h("code", {}, parts, rest);
}
