// A proposal to all devices, to add a payee, remove one or change amounts: all of it, who must still consent, and by when.
import { money } from "../../amounts.mjs";
import { button, card, details, el, facts, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment, names, plain, quoted, visible } from "../../words.mjs";
import { destination } from "./destinations.mjs";
import { tierName } from "./limit-words.mjs";
import { claim } from "../requests/spend.mjs";
import { bullets, technical } from "../technical.mjs";

export const isToAll = ({ kind }) => ["payee", "payee-removal", "amounts"].includes(kind);

export const proposalTitle = ({ kind, proposer }) => t(`proposed.${kind}.title`, { name: visible(proposer) });

const nodesIn = ({ nodes }, ...states) => nodes.filter((one) => states.includes(one.state)).map((one) => quoted(one.node));

function removalStanding(matter) {
  // A wrong address must not pass for a payee that is gone.
  const wasListed = matter.nodes.some((one) => one.why !== "unchanged");
  if (!matter.unconfirmed.length) return [t(wasListed ? "removal.everywhere" : "removal.nowhere")];
  const left = names(matter.unconfirmed.map(quoted));
  return [
    t("removal.unconfirmed", { names: left }),
    t(matter.is_enough ? "removal.enough" : "removal.not-enough"),
    matter.missing.length > 0 && t("removal.missing", { names: names(matter.missing.map(visible)) }),
  ].filter(Boolean);
}

// A sentence about the devices that have signed one of these states, or false if none has.
function about(matter, key, ...states) {
  const found = nodesIn(matter, ...states);
  return found.length > 0 && t(key, { names: names(found) });
}

// A lowering never expires, so its sentences have no date.
export const withDeadline = (matter, key, undated, fields = {}) =>
  (matter.is_lowering ? t(undated, fields) : t(key, { ...fields, time: moment(matter.expires_at_ms) }));

// Who must still act on a proposal, and by when.
function remainingSteps(matter) {
  const { missing, nodes, takes_effect_at_ms: dueMs } = matter;
  return [
    missing.length > 0 ? withDeadline(matter, "payee.missing", "lowering.missing", { names: names(missing.map(visible)) }) : t("payee.agreed"),
    dueMs > Date.now() && !nodes.some((one) => one.why === "at-once") && t("payee.due", { time: moment(dueMs) }),
  ];
}

// How a proposal stands. It counts as in force only on the devices that have signed that, and the others are named.
// A banner `isBrief`, and leaves the dates and the devices whose part has ended to the proposal's view.
export function standing(matter, { isBrief = false } = {}) {
  const { kind, state, nodes } = matter, say = (key, ...states) => about(matter, key, ...states);
  if (kind === "payee-removal") return removalStanding(matter);
  const areAll = (wanted) => nodes.every((one) => one.state === wanted), ended = t(`proposed.${kind}.ended`);
  const silent = say("proposed.silent", "unknown"), waits = say("proposed.waits", "pending");
  if (state === "upgraded") return [t("proposal.upgraded")];
  // An owner's refusal may bind only their own device.
  if (["cancelled", "expired", "removed"].includes(state) && !matter.is_asked) {
    return [say(`proposed.${kind}.elsewhere`, "pending", "in-force") || ended, silent].filter(Boolean);
  }
  if (areAll("unknown")) return [withDeadline(matter, "payee.unheard", "lowering.unheard")];
  if (areAll("in-force") && !nodes.some((one) => one.why === "partly")) return [t(`proposed.${kind}.in-force`)];
  const partly = say(`proposed.${kind}.partly`, "in-force");
  return [
    partly || (!waits && !silent && ended),
    waits,
    ...(waits && !isBrief ? remainingSteps(matter) : []),
    (partly || waits || silent) && !isBrief && say(`proposed.${kind}.not-on`, "cancelled", "expired", "not-taken", "removed", "upgraded"),
    silent,
  ].filter(Boolean);
}

// The devices' own words on how each of them stands.
const atNodes = (matter) => bullets((matter.at_nodes ?? []).map((line) => el("bdi", {}, technical(line))));

export const addressList = (addresses) => el("ul", { class: "list places" }, addresses.map((to) => el("li", {}, destination(to))));

// Both figures are in the owner's unit, so that they can be compared.
const figure = (sats, text) => (Number.isInteger(sats) ? money(sats) : plain(text));

export const fromTo = (one) => t(one.is_raised ? "amounts.raised" : "amounts.lowered", { from: figure(one.old_sats, one.old), to: figure(one.new_sats, one.new) });

// A node's line about an amount begins with the name of its tier, which every screen gives the same title.
const titled = (line) => el("bdi", {}, technical(visible(line).replace(/^[a-z -]+(?=[:,])/, (tier) => tierName(tier === "every tier" ? "" : tier))));

export const amountList = (amounts) => el("ul", { class: "list" }, amounts.map((one) => el("li", {},
  el("p", { class: "soft" }, titled(one.label)),
  el("p", { class: "from-to" }, fromTo(one)))));

export const warningList = (warnings = []) => warnings.map((warning) => notice("warn", titled(warning)));

// The removals and lowerings that have ended a proposal, because its proposer did not know of them.
export const unnamedStops = ({ unnamed = [] }) => unnamed.length > 0 &&
  notice("warn", el("p", {}, t("proposed.unnamed")), bullets(unnamed.map((line) => el("bdi", {}, technical(visible(line))))));

function nodeState(kind, { state, why, missing, takes_effect_at_ms: dueMs }) {
  if (kind === "payee-removal" && why === "unchanged") return t("removal.node.unchanged");
  if (kind === "payee-removal") return t(`removal.node.${["in-force", "unknown", "pending"].includes(state) ? state : "listed"}`);
  if (why === "partly") return t("amounts.node.partly");
  if (why === "no-list") return t("payee.node.no-list");
  if (state !== "pending") return t(`amounts.node.${["in-force", "unknown"].includes(state) ? state : "ended"}`);
  if (["starts-wait", "last-approval", "at-once"].includes(why)) return t("amounts.node.asks");
  if (missing.length > 0) return t("amounts.node.missing");
  if (!(dueMs > Date.now())) return t("amounts.node.waits");
  return t(why === "asks-later" ? "amounts.node.asks-later" : "amounts.node.due", { time: moment(dueMs) });
}

export const onEachDevice = (matter) => card(
  el("h2", {}, t("proposed.devices")),
  facts(matter.nodes.map((one) => [visible(one.node), nodeState(matter.kind, one)])),
  matter.tiers?.length > 0 && el("p", {}, t("payee.tiers", { names: names(matter.tiers.map((tier) => quoted(tierName(tier)))) })),
  details(atNodes(matter)));

// When a phone asks its owner. After the cooldown they must read who has timed it.
function ownTurn(app, matter, own) {
  if (own?.state !== "pending") return false;
  if (own.why === "at-once") return notice("good", t("proposed.at-once"));
  if (own.why === "starts-wait") return notice("info", t(app.state.desk ? "proposed.starts-wait" : "proposed.starts-wait.phone"));
  if (own.why === "asks-later") return notice("wait", t("proposed.asks-later"));
  const timers = matter.timed_by?.length ? names(matter.timed_by.map(quoted)) : t("proposed.this-device");
  return own.why === "last-approval" && notice("warn", t("proposed.last-approval", { names: timers, time: moment(matter.made_at_ms) }));
}

// A descriptor is shown with its range, so its payee is found by name.
const removal = (app, { addresses, name }) => () =>
  (addresses.length === 1 && !addresses[0].includes(" ") ? app.go("check-removal", { payee: addresses[0] }) : app.go("remove-payee", { payee: name }));

export function payeeProposal(app, matter, answer) {
  const { kind, can, refusals = [] } = matter, isRemoval = kind === "payee-removal";
  const own = app.state.role === "node" ? matter.nodes.find((one) => one.node === app.state.name) : undefined;
  // A consent during the cooldown would not replace the one after it.
  const isEarly = own?.why === "asks-later" && !matter.is_asked;
  const mayConsent = can.includes("consent") && !isEarly && (matter.is_asked || matter.state === "pending" || (isRemoval && matter.missing.length > 0));
  const inForce = nodesIn(matter, "in-force"), isLate = inForce.length > 0 && (kind === "payee" || (kind === "amounts" && refusals.length > 0));
  const isOwn = matter.proposer === app.state.name && !mayConsent;
  const mayCancel = can.includes("cancel") && (!isRemoval || matter.nodes.some((one) => one.state === "pending"));
  return {
    title: proposalTitle(matter),
    lead: standing(matter).join(" "),
    polls: matter.nodes.some((one) => one.state === "unknown" || (isRemoval && one.state === "pending")),
    body: [
      isLate && notice(refusals.length ? "bad" : "warn", t(kind === "payee" ? "payee.too-late" : "amounts.too-late", { names: names(inForce) })),
      refusals.length > 0 && notice("bad", t("answers.refused", { names: names(refusals.map(visible)) })),
      warningList(matter.warnings),
      unnamedStops(matter),
      card(kind === "amounts" ? amountList(matter.amounts) : [addressList(matter.addresses), claim("places.claim", matter.name)],
        facts([[t("spend.wallet"), matter.wallet], [t("payee.consents"), names(matter.consents.map(visible))]])),
      mayConsent && kind === "payee" && notice("warn", t("payee.verify")),
      ownTurn(app, matter, own),
      onEachDevice(matter),
    ],
    acts: [
      mayConsent && button(t("do.approve"), answer(true), "yes key"),
      mayCancel && button(t(isEarly || isOwn ? "proposal.stop" : "do.refuse"), answer(false), "no"),
      !matter.is_asked && button(t("do.done"), app.home, mayConsent ? "quiet" : ""),
      isLate && kind === "payee" && button(t("removal.this"), removal(app, matter), "quiet"),
      isRemoval && !matter.is_enough && button(t("proposal.freeze"), () => app.go("safety"), "quiet"),
    ],
  };
}
