// Draws a match, and turns the pointer and the keys into a place to run to.

/** @import { Immutable } from "@millet/client" */
/** @import { Point, Scene } from "./api.js" */
import { $, element, write } from "./dom.js";

const WIDTH = 960;
const TICKS_PER_SECOND = 20;
const KEYS = [["ArrowLeft", "KeyA"], ["ArrowRight", "KeyD"], ["ArrowUp", "KeyW"], ["ArrowDown", "KeyS"]];

const field = $("#field");
/** @type {Set<string>} */
const held = new Set();
/** @type {Point | null} */
let pointer = null;
/** @type {Immutable<Scene> | undefined} */
let drawn;
let tickCount = 0;

field.onpointermove = field.onpointerdown = (/** @type {PointerEvent} */ { clientX, clientY }) => {
  const { left, top, width } = field.getBoundingClientRect();
  pointer = point(((clientX - left) * WIDTH) / width, ((clientY - top) * WIDTH) / width);
};
window.onkeydown = (event) => {
  const isForOthers = event.ctrlKey || event.metaKey || event.altKey || document.activeElement?.matches("select");
  if (isForOthers || !drawn?.round.is_running || !KEYS.flat().includes(event.code)) return;
  event.preventDefault();
  held.add(event.code);
  pointer = null;
};
window.onkeyup = (event) => void held.delete(event.code);
window.onblur = () => held.clear();
setInterval(() => {
  write($("#rate"), drawn?.round.is_running ? `${tickCount} updates/s` : "");
  tickCount = 0;
}, 1000);

/** Where the player wants to go from here; null to stand still. @param {Point} at */
export function target(at) {
  const [left, right, up, down] = KEYS.map((codes) => (codes.some((code) => held.has(code)) ? 150 : 0));
  return held.size ? point(at.x + right - left, at.y + down - up) : pointer;
}

export function resetTarget() {
  pointer = null;
}

/** @param {Immutable<Scene> | undefined} scene @param {number} ownSeat */
export function drawField(scene, ownSeat) {
  const before = drawn;
  drawn = scene;
  $("#stage").classList.toggle("empty", !scene);
  if (!scene) return;
  const { round, motion } = scene;
  if (motion.ticks_left !== before?.motion.ticks_left) tickCount++;
  const seconds = Math.ceil(motion.ticks_left / TICKS_PER_SECOND);
  write($("#clock"), `${Math.floor(seconds / 60)}:${`${seconds % 60}`.padStart(2, "0")}`);
  motion.runners.forEach((at, seat) => {
    place($(`.runner.seat${seat}`), at).classList.toggle("own", seat === ownSeat);
    write($(`#scores .seat${seat} b`), round.scores[seat]);
  });
  round.gems.forEach((gem, slot) => {
    // The parts of a view that have not changed stay the same objects.
    if (gem === before?.round.gems[slot]) return;
    const [kind, at] = gem;
    const made = place(element("div", `drop ${kind}`, element("i", "gem")), at);
    const old = $("#gems").children[slot];
    if (old) old.replaceWith(made);
    else $("#gems").append(made);
  });
}

/** @param {HTMLElement} piece @param {Point} at */
function place(piece, { x, y }) {
  piece.style.translate = `${(100 * x) / WIDTH}cqw ${(100 * y) / WIDTH}cqw`;
  return piece;
}

/** @param {number} x @param {number} y */
function point(x, y) {
  return { x: Math.max(0, Math.round(x)), y: Math.max(0, Math.round(y)) };
}
