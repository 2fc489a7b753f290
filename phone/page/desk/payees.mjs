// The known payees: their names, whole addresses, and what this device's rules say of them.
import { address, button, card, command, el, field, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { upgradeCard } from "../views/rules/limits.mjs";
import { matchesQuery, nodePolicies } from "../views/rules/node-rules.mjs";
import { proposalTitle, standing } from "../views/rules/payee-proposal.mjs";
import { removeButton } from "../views/rules/remove-payee.mjs";
import { forgetButton } from "../views/wallet/send.mjs";
import { firstDevice, grouped, moment, quoted, visible } from "../words.mjs";
import { pill } from "./entries.mjs";
import { policyPayeesCard } from "./policy-payees.mjs";
import { table } from "./table.mjs";

const TONES = { listed: "good", blocked: "bad", "": "off" };

// Fetch the first device's names in the background, and return the last error. The form for a payment offers them too.
export const fetchNames = (app, everyMs) =>
  app.chores.every(everyMs, `payees ${app.wallet}`, () => app.phone.act("payee-list", { wallet: app.wallet, fresh: true }));

// Where payments are started, for a device that starts none.
export const whoSends = (app) => !app.state.may.send &&
  el("small", {}, t(`desk.sends-elsewhere.${app.state.first_device ? app.state.role : "manual"}`, { first: firstDevice() }));

function origin(app, one) {
  const namer = one.named_by === "first-device" && !app.state.has_client && t("desk.payees.named-on", { first: firstDevice() });
  return [namer, one.last_ms > 0 && t("desk.payees.last", { time: moment(one.last_ms) })].filter(Boolean).join(" · ");
}

function payButton(app, one) {
  const made = button(t("desk.payees.pay"), () => app.go("send", { wallet: app.wallet, to: one.to, name: one.name.slice(0, 100), suggested: { name: one.name.slice(0, 100) } }), "quiet small");
  made.ariaLabel = t("desk.payees.pay-whom", { name: visible(one.name) || one.to });
  return made;
}

function listing(app, all) {
  const hasRules = app.state.role === "node", maySend = app.state.may.send;
  const columns = [["name", "desk.column.payee"], ["long", "desk.entry.address"], hasRules && ["state", "desk.payees.column.rules"], maySend && ["act", "desk.payees.column.act"]];
  return table(columns.filter(Boolean), all.map((one) => [
    [one.name ? el("bdi", {}, visible(one.name)) : el("span", { class: "soft" }, t("desk.payees.unnamed")), el("small", {}, origin(app, one))],
    address(one.to),
    ...(hasRules ? [[pill(TONES[one.rules], t(`desk.payees.rules.${one.rules || "none"}`)), one.rules === "listed" && removeButton(app, one.to, one.name)]] : []),
    [one.rules !== "blocked" && payButton(app, one), forgetButton(app, app.wallet, one, () => app.again())],
  ]));
}

// The last answer about proposals, so that the view never waits for a treasurer's connection.
let proposed = {};

function proposals(app) {
  const { wallet } = app;
  const fault = app.chores.every(5_000, `proposals ${wallet}`, async () => { proposed = { ...(await app.phone.act("payee-proposals", { wallet })), wallet }; });
  return { proposals: [], ...(proposed.wallet === wallet && proposed), fault };
}

const proposalsCard = (app, open) => open.length > 0 && card(
  el("h2", {}, t("desk.payees.proposed")),
  table([["name", "desk.column.payee"], ["long", "desk.entry.address"], ["long", "desk.column.status"], ["act", "desk.payees.column.proposal"]], open.map((one) => [
    [one.name ? el("bdi", {}, quoted(one.name)) : el("span", { class: "soft" }, t("desk.payees.unnamed")), el("small", {}, one.kind === "payee" ? t("desk.request.by", { name: visible(one.proposer) }) : proposalTitle(one))],
    one.addresses.map(address),
    standing(one).map((line) => el("p", { class: "soft" }, line)),
    button(t(one.is_asked ? "desk.request.review" : "desk.request.show"), () => app.go("proposal", { id: one.id }), one.is_asked ? "small" : "quiet small"),
  ])));

let newer = {};

// Outdated ready rules may take no proposals until they are upgraded.
function upgradeOffer(app) {
  const { wallet } = app;
  app.chores.every(60_000, `upgrades ${wallet}`, async () => { newer = { ...(await app.phone.act("upgrades", { wallet })), wallet }; });
  return newer.wallet === wallet && newer.upgrades.length > 0 && upgradeCard(app, wallet, newer.upgrades);
}

// Where a payee is added, if this device cannot propose one.
function whoAdds(app, { can_propose: canPropose, fault }) {
  if (app.state.role === "viewer") return el("small", {}, t("desk.payees.add.elsewhere"));
  if (canPropose === false) return [upgradeOffer(app), el("small", {}, t("desk.payees.add.terminal")), command(t("desk.payees.add.command"))];
  return fault && el("small", {}, t("desk.payees.add.not-now"), " ", fault);
}

let query = "";

const matches = (one) => matchesQuery(query, `${one.name} ${one.to}`);

export async function payees(app) {
  const fault = fetchNames(app, 15_000), found = await app.phone.act("payee-list", { wallet: app.wallet });
  const shown = found.payees.filter(matches).sort((one, other) => !one.name - !other.name || one.name.localeCompare(other.name));
  const empty = found.payees.length ? "desk.payees.no-match" : found.is_known ? "desk.payees.none" : fault ? "desk.payees.unknown" : "desk.payees.loading";
  const open = proposals(app);
  const policies = app.state.role === "person" && nodePolicies(app);
  const search = ({ target }) => { query = target.value.trim(); app.refresh(); };
  return {
    title: t("desk.nav.payees"),
    body: [
      fault && notice("warn", found.is_known && [t("desk.payees.old", { first: firstDevice() }), " "], fault),
      proposalsCard(app, open.proposals.filter((one) => one.kind !== "amounts")),
      (found.payees.length > 8 || policies.found?.payees?.length > 8 || query) && el("div", { role: "search" }, field("payee-query", t("desk.history.search"), "", { type: "search", value: query, oninput: search, onkeydown: (event) => event.stopPropagation() })),
      card(el("h2", {}, t("desk.payees.known")), shown.length ? listing(app, shown) : el("p", { class: "empty" }, t(empty))),
      found.left_out > 0 && el("small", {}, t("desk.payees.left-out", { number: grouped(found.left_out), first: firstDevice() })),
      policies && policyPayeesCard(app, policies, query),
      whoAdds(app, open),
      whoSends(app),
    ],
    acts: [open.can_propose && button(t("propose.title"), () => app.go("new-payee")), app.state.role !== "viewer" && button(t("removal.title"), () => app.go("remove-payee"), "no")],
  };
}
payees.live = true;
