// The page of one player. It does not poll, because the audit log records each load.

import { badge, button, card, columns, count, empty, facts, h, heading, link } from "../../page.js";
import { note, problem, refreshAll, replace, table, time } from "../../page.js";
import { ban, grant, rename, unban } from "./forms.js";
import { history, ledger, purchases } from "./lists.js";
import { DESK, amountsText, ask, detail, nameOf, playerLink, words } from "./parts.js";
import { refusedCard } from "./queues.js";

/** @param {string} user */
export function player(user) {
  const part = () => h("div", { class: "content" });
  const [about, tools, status] = [h("span"), h("div", { class: "desk-row" }), h("div", { role: "status" })];
  const [top, trouble, upper, lists, lower, log] = [
    heading("Player", about, tools),
    part(),
    part(),
    part(),
    part(),
    part(),
  ];
  const title = /** @type {HTMLElement} */ (top.querySelector("h1"));
  /** @type {import("./forms.js").Subject} */
  const subject = { user, name: user, onDone: reload };
  let loadCount = 0;

  /** @param {string} [outcome] */
  function reload(outcome) {
    replace(status, outcome && h("p", { class: "note good" }, outcome));
    title.focus();
    refreshAll();
    load();
  }

  async function load() {
    const own = ++loadCount;
    try {
      const page = await ask("player", { user });
      if (own === loadCount) show(page);
    } catch (error) {
      if (own === loadCount) replace(trouble, [problem(error), h("p", {}, button("Try again", load))]);
    }
  }

  /** @param {Desk.Player} page */
  function show(page) {
    const { profile, status, goods } = page.report;
    subject.name = nameOf(profile, user);
    replace(title, subject.name);
    replace(about, [presence(page), " ", h("code", {}, user)]);
    replace(tools, [
      button("Refresh", () => reload()),
      !!profile && button("Rename", () => rename(subject)),
      status.ban ? button("Lift ban", () => unban(subject)) : button("Ban", () => ban(subject)),
      button("Grant", () => grant(subject, Object.keys({ ...goods, ...page.debt })), { class: "primary" }),
    ]);
    replace(trouble, !!status.ban && note(`Banned until ${time(status.ban.until_ms)}. ${status.ban.reason}`));
    replace(upper, columns(card("Profile", account(page)), card("Goods", wallet(page))));
    replace(lower, [
      columns(card("Mail", mail(page)), card("Scores", scores(page))),
      columns(card("Guild", guild(page)), card("Sessions", sessions(page))),
      Object.entries(page.report.game).map(([method, value]) => card(method, gameData(value))),
    ]);
    if (lists.hasChildNodes()) return;
    replace(lists, [card("Ledger", ledger(subject)), card("Purchases", purchases(subject))]);
    ask("refused", { text: user, before: null }).then(
      (hasShop) => hasShop && lists.append(refusedCard(subject)),
      (error) => replace(trouble, problem(error)),
    );
    replace(log, card("Changes by staff", history(user)));
  }

  replace(trouble, empty("Loading…"));
  load();
  return [h("div", {}, link("← Find another player", DESK)), top, status, trouble, upper, lists, lower, log];
}

/** @param {Desk.Player} page */
function presence({ report: { status } }) {
  if (status.ban) return badge("banned", "bad");
  return status.sessions.some(({ gateway }) => gateway !== null) ? badge("online", "good") : badge("offline");
}

/** @param {Desk.Player} page */
function account({ report: { profile }, links }) {
  if (!profile) return empty("This game keeps no accounts.");
  return facts({
    "Login name": profile.login_name ?? profile.email ?? "",
    "First login": time(profile.first_login_ms ?? 0),
    "Last login": time(profile.last_login_ms ?? 0),
    ...Object.fromEntries(links.map(({ provider, subject }) => [`Id at ${provider}`, subject])),
  });
}

/** @param {Desk.Player} page */
function wallet({ report: { goods }, debt }) {
  const held = Object.entries(goods).map(([kind, amount]) => h("li", {}, h("b", {}, count(amount)), " ", kind));
  return [
    held.length ? h("ul", { class: "desk-row desk-goods" }, held) : empty("The wallet is empty."),
    amountsText(debt) && note(`Owes ${amountsText(debt)}. New goods of that kind pay it off first.`),
  ];
}

/** @param {Desk.Player} page */
const mail = ({ report }) =>
  table(
    report.mail.toSorted((a, b) => b.id - a.id),
    {
      key: ({ id }) => id,
      empty: "No mail.",
      columns: [
        ["Letter", ({ letter }) => [letter.subject, detail(letter.body)], "wide"],
        ["Goods", ({ letter }) => amountsText(letter.goods)],
        [
          "State",
          (it) => [it.is_claimed ? "Claimed" : it.is_read ? "Read" : "Unread", detail(`sent ${time(it.sent_ms)}`)],
        ],
      ],
    },
  );

/** @param {Desk.Player} page */
const scores = (page) =>
  table(page.scores, {
    key: ({ board, season }) => [board, season],
    empty: "No scores.",
    columns: [
      [
        "Board",
        ({ board, season, is_current }) => [board, detail(is_current ? "this season" : `season ${season}`)],
        "wide",
      ],
      ["Rank", ({ row }) => count(row.rank), "number"],
      ["Score", ({ row }) => count(row.score), "number"],
    ],
  });

/** @param {Desk.Player} page */
function guild({ report: { membership }, org }) {
  if (!membership || !org) return empty("In no guild.");
  return facts({
    Name: org.name,
    Role: words(membership.role),
    Members: [count(org.member_count), detail(playerLink(org.leader, "Open the leader"))],
  });
}

/** @param {Desk.Player} page */
function sessions({ report: { status }, logins }) {
  const live = status.sessions.map(({ device, session, gateway }) => ({
    id: `${device} ${session}`,
    device: device ?? `Session ${session}`,
    state: gateway === null ? badge("reconnecting", "warn") : badge("connected", "good"),
    used: "",
  }));
  const kept = logins.map((it) => ({
    id: it.id,
    device: it.label,
    state: badge("remembered"),
    used: time(it.refreshed_ms),
  }));
  return table([...live, ...kept], {
    key: ({ id }) => id,
    empty: "Logged in nowhere.",
    columns: [
      ["Device", ({ device }) => device, "wide"],
      ["State", ({ state }) => state],
      ["Last login", ({ used }) => used],
    ],
  });
}

/** The answer of a method that `Kit::inspects` names. @param {unknown} value */
function gameData(value) {
  const fields = value && typeof value === "object" && !Array.isArray(value) ? value : { value };
  return facts(Object.fromEntries(Object.entries(fields).map(([name, inner]) => [words(name), plain(inner)])));
}

/** @param {unknown} value @returns {string} */
function plain(value) {
  if (Array.isArray(value)) return value.map(plain).join(", ");
  if (!value || typeof value !== "object") return `${value ?? "–"}`;
  const fields = Object.entries(value).map(([name, inner]) => `${name}: ${plain(inner)}`);
  return `(${fields.join(", ")})`;
}
