// All that a program's own page may import (docs/operate/console-pages.md). These names and their meanings are public.

export { CallError, call, newId } from "./api.js";
export { h, replace } from "./dom.js";
export { count, time } from "./format.js";
export { paged, panel, refreshAll } from "./panels.js";
export { address, badge, button, card, columns, empty, facts, field, form } from "./widgets.js";
export { heading, link, note, problem, select, table } from "./widgets.js";
