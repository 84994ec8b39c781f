// The React application of browser.test.js. It logs each row that is drawn.
/* global document */

import { useConnectionState, useUser, useView } from "@millet/client/react";
import { view } from "@millet/client/views";
import { StrictMode, createElement as h, memo } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";

export { view };
export const drawn = new Set();
const root = createRoot(document.body.appendChild(document.createElement("main")));

const Row = memo(({ item }) => {
  drawn.add(item.id);
  return ` ${item.id}=${item.count}`;
});

function Shelf({ me, name }) {
  const { value, isCurrent, error } = useView(me && view(me, name));
  const rows = value?.map((item) => h(Row, { key: item.id, item }));
  return h("p", null, error?.error ?? (isCurrent ? "current" : "waiting"), rows);
}

/** Returns the text of the first frame. */
export function render(props) {
  flushSync(() => root.render(h(StrictMode, null, props && h(Shelf, props))));
  return document.body.textContent;
}

function Badge({ me }) {
  return `${useUser(me)} ${useConnectionState(me)}`;
}

export function renderBadge(me) {
  flushSync(() => root.render(h(StrictMode, null, h(Badge, { me }))));
  return document.body.textContent;
}
