// Logs in, finds a match, and connects the grains' views to the field and the panels.
// Nothing here handles a node's death: the SDK resumes the session and its views.

/** @import { Immutable } from "@millet/client" */
/** @import { Scene, Status } from "./api.js" */
import { $, complain, every, onClick, valueOf, write } from "./dom.js";
import { drawField, resetTarget, target } from "./field.js";
import { markNode, nameTag, showBoard, showMarket, showNodes } from "./panels.js";
import { Account, Duel, Login, Seeker } from "./services.js";

const gateways = `${document.body.dataset.gateways}`.split(" ").map((address) => `ws://${address}`);
const me = await Millet.connect(gateways).catch((error) => {
  complain(error);
  throw error;
});
/** @type {Immutable<Status>} */
let status = { state: "idle" };
/** @type {{ id: string, unwatch?: () => void, scene?: Immutable<Scene> } | undefined} */
let match;
let steered = { json: "", at: 0 };

me.on("state", drawConnection);
drawConnection();
showNodes();
onClick($("#enter"), logIn);
onClick($("#find"), () => me.grain(Seeker).find({ queue: "duel", party: [] }));
onClick($("#bot"), () => me.grain(Seeker).find({ queue: "bot", party: [] }));
onClick($("#cancel"), () => me.grain(Seeker).leave());
// After a reload, `connect` has resumed the session.
if (me.user && sessionStorage.hasName) enter();
else showCard("door");

async function logIn() {
  // In `sessionStorage`, so that each tab is a player. A real game keeps it in `localStorage`.
  sessionStorage.secret ??= crypto.randomUUID();
  if (!me.user) await me.grain(Login).device({ secret: sessionStorage.secret });
  await me.grain(Account).rename({ name: valueOf("#name").trim() });
  sessionStorage.hasName = "yes";
  enter();
}

function enter() {
  $("aside").inert = false;
  showMarket(me);
  showBoard(me);
  every(50, steer);
  MilletViews.view(me, Seeker, "status").subscribe(({ value }) => {
    status = value ?? status;
    watch("id" in status ? status.id : undefined);
    draw();
  });
}

/** @param {string | undefined} id */
function watch(id) {
  if (id === match?.id) return;
  match?.unwatch?.();
  resetTarget();
  match = id ? { id } : undefined;
  if (!match) return;
  match.unwatch = MilletViews.view(me, Duel, "scene", id).subscribe(({ value }) => {
    // A player can be in the room before the match has started.
    if (!match || !value?.round.users.length) return;
    if (!match.scene) [0, 1].forEach((seat) => drawName(seat, value.round.users[seat]));
    match.scene = value;
    draw();
  });
}

/** Sends the target when it changes, and twice a second for a match that has moved to another node. */
async function steer() {
  if (!me.user || !match?.scene?.round.is_running) return;
  const { round, motion } = match.scene;
  const to = target(motion.runners[round.users.indexOf(me.user)]);
  if (JSON.stringify(to) === steered.json && Date.now() - steered.at < 500) return;
  steered = { json: JSON.stringify(to), at: Date.now() };
  await me.grain(Duel, match.id).steer({ to });
}

function draw() {
  const scene = match?.scene;
  const seat = scene?.round.users.indexOf(me.user ?? "") ?? 0;
  drawField(scene, seat);
  markNode("match", scene?.round.is_running ? scene.node : -1);
  if (scene?.round.is_running) return showCard("");
  if (status.state === "waiting" || (match && !scene)) return showCard("waiting");
  const lead = scene && Math.sign(scene.round.scores[seat] - scene.round.scores[1 - seat]);
  const greeting = status.state === "idle" ? "Ready to run?" : "No rival was found";
  write($("#headline"), lead === undefined ? greeting : ["You lose", "A draw", "You win!"][lead + 1]);
  showCard("lobby");
}

/** @param {number} seat @param {string | undefined} user */
function drawName(seat, user) {
  $(`#scores .seat${seat} span`).replaceChildren(user ? nameTag(me, user) : "Bot");
}

function drawConnection() {
  write($("#state"), me.state);
  $("#state").className = me.state;
  markNode("you", me.state === "online" ? gateways.indexOf(me.url) : -1);
  if (me.state === "offline") complain("Your session has ended. Reload the page to go on.");
}

/** @param {string} shown */
function showCard(shown) {
  for (const card of [$("#door"), $("#lobby"), $("#waiting")]) {
    const isNew = card.hidden && card.id === shown;
    card.hidden = card.id !== shown;
    if (isNew) $("input, button", card).focus();
  }
}
