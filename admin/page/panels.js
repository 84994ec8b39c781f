// Parts of a view that load their own content. Each has one request under way at most, and stops when it is removed.

import { forgetStatus } from "./api.js";
import { h, update } from "./dom.js";
import { button, empty, missing, problem, table } from "./widgets.js";

/** So many empty pages are skipped before the user has to ask for more. */
const EMPTY_PAGES = 32;
/** A panel pauses so many times as long as its load took, so that a slow cluster is asked less often. */
const BACKOFF = 3;

export const polling = { isPaused: false };

/** Loads all panels again, after an act. */
export function refreshAll() {
  forgetStatus();
  document.querySelectorAll(".panel").forEach(refresh);
}

/** @param {Element} panel */
export const refresh = (panel) => panel.dispatchEvent(new Event("refresh"));

/**
 * After an error the last content stays, dimmed.
 * @param {number} everyMs the pause between loads; 0: it does not poll
 * @param {() => Promise<Content>} load
 */
export function panel(everyMs, load) {
  const [trouble, content] = [h("div"), h("div", { class: "content" }, empty("Loading…"))];
  const element = h("div", { class: "panel" }, trouble, content);
  let [timer, hasContent, isOutdated] = [0, false, false];

  async function run() {
    isOutdated = element.ariaBusy === "true";
    if (isOutdated || !element.isConnected) return;
    clearTimeout(timer);
    element.ariaBusy = "true";
    const began = performance.now();
    try {
      update(content, await load());
      update(trouble, []);
      hasContent = true;
    } catch (error) {
      update(trouble, [problem(error), !everyMs && button("Try again", run)]);
      if (!hasContent) update(content, []);
    }
    element.ariaBusy = "false";
    if (isOutdated) run();
    else if (everyMs) wait(Math.max(everyMs, Math.min(BACKOFF * (performance.now() - began), 10 * everyMs)));
  }

  function wait(ms = everyMs) {
    timer = setTimeout(() => (element.isConnected && (document.hidden || polling.isPaused) ? wait() : run()), ms);
  }

  element.addEventListener("refresh", run);
  queueMicrotask(run);
  return element;
}

/**
 * A list that the node pages. It does not poll, because a page may take a scan.
 * @template Row @param {(token: string) => Promise<RowPage<Row>>} load @param {Listing<Row>} listing
 */
export function paged(load, listing) {
  let wanted = [""];
  /** @param {string[]} tokens those of all pages up to the wanted one */
  const go = (tokens) => () => {
    wanted = tokens;
    refresh(element);
  };
  const element = panel(0, async () => {
    const tokens = wanted;
    let page = await load(tokens[tokens.length - 1]);
    const absent = new Set(page.missing);
    for (let n = 0; n < EMPTY_PAGES && page.next && !page.rows.length && element.isConnected; n++) {
      page = await load(page.next);
      page.missing?.forEach((name) => absent.add(name));
    }
    const [hasPrevious, hasNext] = [tokens.length > 1, page.next !== ""];
    const steps = (hasPrevious || hasNext) && [
      h("span", { role: "status" }, `Page ${tokens.length}`),
      button("Previous", hasPrevious && go(tokens.slice(0, -1))),
      button("Next", hasNext && go([...tokens, page.next])),
    ];
    const empty = hasNext ? "Nothing so far. Next searches on." : hasPrevious ? "There are no more." : listing.empty;
    return [
      h("div", { class: "pager" }, steps, button("Refresh", go(tokens), { "data-key": "refresh" })),
      missing([...absent]),
      table(page.rows, { ...listing, empty }),
    ];
  });
  element.classList.add("paged");
  return element;
}
