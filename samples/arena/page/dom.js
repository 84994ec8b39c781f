// Finds and makes elements, and shows errors. Users' text is never parsed as HTML.

/** @param {string} selector @param {ParentNode} within */
export function $(selector, within = document) {
  return /** @type {HTMLElement} */ (within.querySelector(selector));
}

/** The value of an input or a select. @param {string} selector */
export function valueOf(selector) {
  return /** @type {HTMLInputElement} */ ($(selector)).value;
}

/** @param {string} tag @param {string} className @param {(Node | string)[]} children */
export function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children);
  return made;
}

/** Leaves equal text alone, which saves a layout at each tick. @param {HTMLElement} target @param {string | number} text */
export function write(target, text) {
  if (target.textContent !== `${text}`) target.textContent = `${text}`;
}

/** @param {unknown} error */
export function complain(error) {
  const refusal = error instanceof Millet.MilletError && error.details;
  const cause = refusal || error;
  write($("#problem"), `${cause instanceof Object && "message" in cause ? cause.message : cause}`);
}

/** Runs an action for each click, one at a time. @param {HTMLElement} button @param {() => Promise<unknown>} action */
export function onClick(button, action) {
  button.onclick = async (event) => {
    event.preventDefault();
    if (button.ariaDisabled) return;
    button.ariaDisabled = "true";
    write($("#problem"), "");
    await action().catch(complain);
    button.ariaDisabled = null;
  };
}

/** Repeats work with pauses. A round may fail while a node is down. @param {number} ms @param {() => Promise<void>} work */
export async function every(ms, work) {
  await work().catch(console.warn);
  setTimeout(() => every(ms, work), ms);
}
