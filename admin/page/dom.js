// Builds and updates elements. Every string becomes a text node: nothing here parses markup.

/** Characters that are invisible, or change the direction of their neighbours. */
const HIDDEN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]|(?! )\p{Zs}/gu;
const HANDLERS = ["onclick", "onsubmit", "onkeydown", "onpointermove", "onpointerleave"];

/** Writes hidden characters as escapes. @param {string} text */
export const visible = (text) => text.replace(HIDDEN, (hidden) => `\\u{${hidden.codePointAt(0)?.toString(16)}}`);

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {<Tag extends keyof HTMLElementTagNameMap>(tag: Tag, attributes?: Attributes, ...content: Content[]) => HTMLElementTagNameMap[Tag]} */
export const h = (tag, attributes = {}, ...content) => fill(document.createElement(tag), attributes, content);

/** @type {(tag: string, attributes: Attributes, ...content: Content[]) => SVGElement} */
export const svg = (tag, attributes, ...content) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);

/** @param {Element} parent @param {Content} content */
export const replace = (parent, content) => parent.replaceChildren(...nodes(content));

/** As `replace`, but keeps the elements that stay, and so focus and scrolling. @param {Element} parent @param {Content} content */
export function update(parent, content) {
  const focused = /** @type {HTMLElement | null} */ (document.activeElement);
  const section = focused?.closest("section");
  patchChildren(parent, nodes(content));
  if (focused !== document.activeElement) (focused?.isConnected ? focused : section)?.focus({ preventScroll: true });
}

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Content} content */
function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value !== undefined && value !== false) element.setAttribute(name, `${value}`);
  }
  for (const node of nodes(content)) element.append(node);
  return element;
}

/** @param {Content} content @returns {Node[]} */
function nodes(content) {
  if (Array.isArray(content)) return content.flatMap(nodes);
  return content ? [typeof content === "string" ? new Text(visible(content)) : content] : [];
}

/** @param {Node} node */
const identity = (node) => `${node.nodeName} ${node instanceof Element && node.getAttribute("data-key")}`;

/** @param {Element} parent @param {Node[]} wanted */
function patchChildren(parent, wanted) {
  /** The old children by identity, the first one last. @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const old of [...parent.childNodes].reverse()) {
    if (!unused.get(identity(old))?.push(old)) unused.set(identity(old), [old]);
  }
  const children = wanted.map((fresh) => patch(unused.get(identity(fresh))?.pop(), fresh));
  for (const old of [...unused.values()].flat()) old.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = child.nextSibling;
    else parent.insertBefore(child, next);
  }
}

/** @param {Node | undefined} old @param {Node} fresh */
function patch(old, fresh) {
  if (old && old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
  if (!(old instanceof Element && fresh instanceof Element)) return old ?? fresh;
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(fresh, name));
  patchChildren(old, [...fresh.childNodes]);
  return old;
}
