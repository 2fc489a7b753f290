// For an approver: the rules that each node has signed as its own, and the payees in them.
import { card, el, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { ruleParts } from "../views/policy.mjs";
import { technical } from "../views/technical.mjs";
import { grouped, names, quoted, short, visible } from "../words.mjs";
import { table } from "./table.mjs";

const MOST_PAYEES = 200;

// The last answer, so that a view never waits for the nodes.
let last = {};

export function nodePolicies(app) {
  const { wallet } = app, found = last.wallet === wallet && last;
  const fetch = async () => { last = { ...(await app.phone.act("node-policies", { wallet })), wallet }; };
  return { found, fault: app.chores.every(found ? 60_000 : 500, `node-policies ${wallet}`, fetch) };
}

const gaps = ({ found, fault }) => found && [
  fault && notice("warn", t("desk.rules.old"), " ", fault),
  ...found.missing.map(({ node, reason }) => notice("warn", t(`desk.rules.missing.${reason}`, { name: visible(node) }))),
  ...found.groups.map(({ nodes, digest }) => !digest && notice("warn", t("desk.rules.unreadable", { names: names(nodes) }))),
];

const waiting = (fault) => el("p", { class: "empty" }, fault || t("desk.rules.loading"));

// A policy file is text for a terminal, so it is folded away like a command.
const written = (title, text) => Boolean(text) &&
  el("details", { class: "command" }, el("summary", {}, title), el("div", { class: "stack" }, el("pre", {}, el("code", {}, text))));

const groupCard = (group) => card(
  el("div", { class: "line" }, el("h2", {}, t("desk.rules.of", { names: names(group.nodes) })), group.digest && el("code", {}, short(group.digest))),
  ruleParts(group.sentences), written(t("desk.rules.text"), group.text), written(t("desk.rules.base"), group.base));

export function nodeRules(app) {
  const read = nodePolicies(app), { found, fault } = read;
  return {
    title: t("desk.nav.rules"),
    lead: found ? t("desk.rules.lead", { needed: found.threshold }) : "",
    body: [gaps(read), found ? found.groups.map(groupCard) : card(waiting(fault))],
  };
}
nodeRules.live = true;

const useLine = (use) => el("p", { class: "soft" },
  el("b", {}, names(use.nodes)), ": ", Boolean(use.name) && [el("bdi", {}, quoted(use.name)), ", "], visible(technical(use.rules.join(", "))));

function payeeTable(all) {
  if (!all.length) return el("p", { class: "empty" }, t("desk.rules.payees.none"));
  const rows = all.slice(0, MOST_PAYEES).map((payee) => [el("code", {}, visible(payee.to)), payee.uses.map(useLine)]);
  return [
    table([["long", "desk.entry.address"], ["long", "desk.rules.payees.column"]], rows),
    all.length > MOST_PAYEES && el("small", {}, t("desk.rules.payees.more", { number: grouped(all.length - MOST_PAYEES) })),
  ];
}

export function policyPayeesCard(read, matches) {
  const isWanted = ({ to, uses }) => matches({ to, name: uses.map((use) => use.name).join(" ") });
  return card(el("h2", {}, t("desk.rules.payees")), gaps(read), read.found ? payeeTable(read.found.payees.filter(isWanted)) : waiting(read.fault));
}
