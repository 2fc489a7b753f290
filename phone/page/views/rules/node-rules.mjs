// For an approver: the rules that each node has signed as its own, and the payees in them.
import { button, card, el, field, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { firstDevice, grouped, names, quoted, short, visible } from "../../words.mjs";
import { destination } from "./destinations.mjs";
import { ruleParts } from "./policy.mjs";
import { waitingChanges } from "./proposal.mjs";
import { removeButton } from "./remove-payee.mjs";
import { technical } from "../technical.mjs";

const FEW_PAYEES = 8, MOST_PAYEES = 200;
const READ_EVERY_MS = 60_000, OLD_AFTER_MS = 90_000;

// The last answer, so that a view never waits for the nodes.
let last = {};

export function nodePolicies(app, wallet = app.wallet) {
  const found = last.wallet === wallet && last;
  if (app.connection === "down" && !app.state.desk) return { found, fault: t("error.first-device-unreachable", { first: firstDevice() }) };
  const fetch = async () => { last = { ...(await app.phone.act("node-policies", { wallet })), wallet, readAt: Date.now() }; };
  return { found, fault: app.chores.every(found ? READ_EVERY_MS : 500, `node-policies ${wallet}`, fetch) };
}

export const gaps = ({ found, fault }) => found && [
  (fault || Date.now() - found.readAt > OLD_AFTER_MS) && notice("warn", t("node-rules.old"), " ", fault || t("node-rules.loading")),
  ...found.missing.map(({ node, reason }) => notice("warn", t(`node-rules.missing.${reason}`, { name: visible(node) }))),
  ...found.groups.map(({ nodes, digest, is_too_large: isTooLarge }) =>
    !digest && notice("warn", t(isTooLarge ? "node-rules.too-large" : "node-rules.unreadable", { names: names(nodes) }))),
];

export const waiting = (fault) => el("p", { class: "empty" }, fault || t("node-rules.loading"));

// A policy file is text for a terminal, so it is folded away like a command.
const written = (title, text) => Boolean(text) &&
  el("details", { class: "command" }, el("summary", {}, title), el("div", { class: "stack" }, el("pre", {}, el("code", {}, text))));

const groupCard = (group) => !group.is_too_large && card(
  el("div", { class: "line" }, el("h2", {}, t("node-rules.of", { names: names(group.nodes) })), group.digest && el("code", {}, short(group.digest))),
  ruleParts(group.sentences), written(t("node-rules.text"), group.text), written(t("node-rules.base"), group.base));

async function rulesView(app, wallet, read, { policy_changes: changes = [] }) {
  const { found, fault } = read;
  return {
    title: t("node-rules.title"),
    lead: found && found.groups.length > 0 ? t("node-rules.lead", { needed: found.threshold }) : "",
    body: [await waitingChanges(app, changes, wallet), gaps(read), found ? found.groups.map(groupCard) : card(waiting(fault))],
  };
}

// The other nodes' rules can be read while this computer's own member is stopped.
export const nodeRules = async (app) => rulesView(app, app.wallet, nodePolicies(app), await app.ask({ do: "status" }).catch(() => ({})));
nodeRules.live = true;

export const useLine = (use) => el("p", { class: "soft" },
  el("b", {}, names(use.nodes)), ": ", Boolean(use.name) && [el("bdi", {}, quoted(use.name)), ", "], visible(technical(use.rules.join(", "))));

export const matchesQuery = (query, text) => query.toLowerCase().split(/\s+/).every((word) => text.toLowerCase().includes(word));

// The first payees that match the query, in the layout of `draw`.
export function payeeListing(payees, query, draw) {
  const all = payees.filter(({ to, uses }) => matchesQuery(query, `${uses.map((use) => use.name).join(" ")} ${to}`));
  if (!all.length) return el("p", { class: "empty" }, t(payees.length ? "node-rules.payees.no-match" : "node-rules.payees.none"));
  return [
    draw(all.slice(0, MOST_PAYEES)),
    all.length > MOST_PAYEES && el("small", {}, t("node-rules.payees.more", { number: grouped(all.length - MOST_PAYEES) })),
  ];
}

export const removeListed = (app, { removable }, { to, uses }) => removable.includes(to) && removeButton(app, to, uses.find((use) => use.name)?.name);

const payeeList = (app, found) => (payees) => el("ul", { class: "list places ruled" }, payees.map((payee) =>
  el("li", {}, destination(payee.to), payee.uses.map(useLine), removeListed(app, found, payee))));

let typedQuery = "";

function payeesCard(app, found) {
  const { payees } = found;
  const search = ({ target }) => { typedQuery = target.value.trim(); app.refresh(); };
  return card(
    el("h2", {}, t("node-rules.payees.title")),
    (payees.length > FEW_PAYEES || Boolean(typedQuery)) &&
      el("div", { role: "search" }, field("payee-query", t("node-rules.payees.search"), "", { type: "search", value: typedQuery, oninput: search })),
    payeeListing(payees, typedQuery, payeeList(app, found)));
}

// A phone has no view of payees, so they follow the rules.
export async function rulesAndPayees(app, { wallet }) {
  const status = await app.ask({ do: "status" }); // this fails on a locked phone, which must not show the last answer
  const read = nodePolicies(app, wallet), view = await rulesView(app, wallet, read, status);
  const isAnyRead = read.found && read.found.groups.some(({ digest }) => digest);
  const remove = button(t("removal.title"), () => app.go("remove-payee"), "no");
  return { ...view, back: app.back, body: [...view.body, isAnyRead && payeesCard(app, read.found), remove] };
}
rulesAndPayees.live = true;
