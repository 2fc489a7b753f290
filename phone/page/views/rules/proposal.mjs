// What waits besides payments and members: a proposal to all devices, looser rules, a new wallet, or a backup to save.
import { banner, button, card, details, el, facts, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { grouped, length, moment, names, quoted, remaining, visible } from "../../words.mjs";
import { keep } from "../settings/backup.mjs";
import { wholeReview } from "./destinations.mjs";
import { consenters, differences } from "./differences.mjs";
import { ending } from "./ending.mjs";
import { fileChooser, reviewedFiles } from "./payee-files.mjs";
import { fromTo, isToAll, payeeProposal, proposalTitle, standing, withDeadline } from "./payee-proposal.mjs";
import { bullets, onComputer, technical } from "../technical.mjs";

const isOpen = (one) => one.open_at?.length || one.can?.length || one.is_undelivered || one.is_announced
  || (one.state === "upgraded" && isToAll(one));

const undelivered = ({ kind, state, node: name }) => (kind === "policy-change" && state === "cancelled" ? t("proposal.stop-undelivered", { name }) : t("proposal.undelivered"));

// The proposals to all devices that are open on any of them. A stopped node lists none.
const toAll = async (app) => (await app.ask({ do: "payees" }).catch(() => ({}))).payees ?? [];

// The payees and changes of rules that are open, but do not wait for this device.
export async function openProposals(app, status, pending) {
  const isListed = (one) => isOpen(one) && !pending.some(({ id }) => id === one.id);
  return [...await toAll(app), ...status.policy_changes ?? []].filter(isListed);
}

function payeeBanner(app, matter) {
  const text = matter.is_asked ? withDeadline(matter, `proposed.${matter.kind}.asked`, "lowering.asked") : standing(matter, { isBrief: true }).join(" ");
  const subject = matter.amounts?.length === 1 ? fromTo(matter.amounts[0]) : matter.name && el("bdi", {}, quoted(matter.name));
  return banner(matter.is_asked ? "asks" : "wait", proposalTitle(matter),
    matter.is_undelivered ? t("proposal.undelivered") : [subject && [subject, ". "], text], () => app.go("proposal", { id: matter.id }));
}

// When a change of rules takes effect, and what this device can do about it.
function changeStanding({ node: name, state, can = [], end, cancellers, cancelled_by: cancelledBy, is_announced: isAnnounced, earliest_ms: earliestMs }) {
  if (state === "cancelled") return t("proposal.unconfirmed", { name });
  if (cancelledBy) return t("proposal.stopped-by", { names: names(cancelledBy.map(visible)), name });
  if (cancellers && !isAnnounced) return t("proposal.silent", { name });
  const atMs = earliestMs ?? end?.until_ms;
  const when = atMs && (atMs > Date.now() ? t("proposal.banner.date", { time: moment(atMs) }) : t("proposal.banner.due"));
  return [when, t(`proposal.banner.${can.includes("consent") ? "asked" : can.includes("cancel") ? "stop" : "cannot"}`)].filter(Boolean).join(" ");
}

// The home view's banner for a payee, a new wallet, a backup to save, or a change of rules.
export function proposalBanner(app, matter) {
  if (isToAll(matter)) return payeeBanner(app, matter);
  const { kind, own, can = [] } = matter, isAsked = kind !== "policy-change" || can.includes("consent");
  const key = kind === "policy-change" ? `proposal.banner.${own ? "own" : "other"}` : `proposal.banner.${kind}`;
  const text = kind === "policy-change" ? changeStanding(matter) : t(`${key}.text`, { wallet: matter.wallet });
  return banner(isAsked ? "asks" : own ? "wait" : "warn", t(key, { name: matter.node ?? "" }), matter.is_undelivered ? undelivered(matter) : text, () => app.go("proposal", { id: matter.id }));
}

// The banners for what may still change a wallet's rules on some device: `changes`, and the proposals to all.
export const waitingChanges = async (app, changes, wallet) =>
  [...changes, ...await toAll(app)].filter((one) => isOpen(one) && [wallet, null].includes(one.wallet)).map((one) => proposalBanner(app, one));

// The warnings about the waiting payees and higher amounts among those that the node says a tightening `ends` there.
export async function endedByTightening(app, { ends = {} }) {
  const ended = (await toAll(app)).filter(({ id }) => id in ends);
  return ended.map(({ kind, proposer, name, addresses }) =>
    notice("warn", t(`proposed.${kind}.ends-here`, { name: visible(proposer), payee: quoted(name || addresses.join(", ")) })));
}

const copy = (app, { wallet }) => ({
  title: t("backup.title", { wallet }),
  lead: t("backup.lead"),
  body: [notice("info", t("backup.private")), notice("wait", t("proposal.copy.again")), app.state.desk && onComputer([t("proposal.copy.command")])],
  acts: [
    button(t("backup.save"), () => keep(app, wallet), "no"),
    !app.state.desk && button(t("proposal.copy.have"), async () => { await app.proven({ do: "copy", wallet }); await app.home(); }, "key"),
  ],
});

function newWallet({ wallet, lines, id, words, t: needed, holders, warnings = [], expires_at_ms: expiresMs }, answer) {
  const isWarning = (line) => warnings.includes(line);
  const terms = lines.filter((line) => !isWarning(line)).map(technical);
  return {
    title: t("proposal.wallet", { wallet }),
    lead: [t("proposal.wallet.lead"), " ", t("proposal.wallet.until", { time: moment(expiresMs) })],
    body: [
      lines.filter(isWarning).map((line) => notice("bad", technical(line.replace("WARNING: ", "")))),
      // Lines besides the first and the last name further ways to spend, so they are never folded away.
      card(holders && el("p", {}, el("b", {}, t("shares.any", { t: needed, n: holders.length })), " ", names(holders)),
        holders && terms.length <= 2 ? details(bullets(terms)) : bullets(terms)),
      words && card(el("h2", {}, t("proposal.wallet.words")), el("p", { class: "words" }, words.join(" "))),
      card(el("h2", {}, t("proposal.wallet.id")), el("code", {}, id.match(/.{8}/g).join(" ")), onComputer([t("proposal.wallet.command")])),
    ],
    acts: [button(t("do.approve"), answer(true), "yes key"), button(t("do.refuse"), answer(false), "no")],
  };
}

// Comparing two policies is slow, so a redraw reuses the last result.
let last = {};

async function reviewOf(app, { id, can, direction, changes, destinations }) {
  if (direction === "unreadable") return undefined;
  if (app.state.role === "person") return { limits: [], others: changes, destinations }; // a treasurer's device has compared them already
  const key = `${id} ${can}`;
  // The other device wrote both texts, so a failure must not take away the button that stops the change.
  if (last.key !== key) last = await wholeReview(app, { id }).then((review) => ({ key, review }), () => ({}));
  return last.review;
}

function ownProgress(matter, review) {
  const asked = review ? consenters(review) : [], isDue = matter.can.includes("consent");
  return [
    isDue && notice("warn", t(review?.timed_by.length ? "proposal.own.due" : "proposal.own.due.alone",
      { names: names(review?.timed_by ?? []), length: length(review?.cooldown_ms ?? 0) })),
    !isDue && ending(matter.end),
    !isDue && card(facts([
      [t("proposal.own.wait"), matter.wait_ms > 0 && remaining(matter.wait_ms)],
      [t("proposal.own.needs"), matter.missing_consents.length > 0 && names(asked)],
      [t("proposal.own.suspended"), matter.missing_consents.length > 0 && matter.suspended && names(matter.suspended.map(visible))],
      [t("proposal.own.approved"), asked.length > 0 && names(matter.consents)],
    ]), review?.asks_again && el("p", { class: "soft" }, t("rules.effect.again"))),
  ];
}

const othersProgress = ({ state, node, needs, earliest_ms: earliestMs }, review) => [
  state === "consented" && notice("good", t("proposal.you-approved")),
  earliestMs > 0 && card(facts([
    [t("proposal.other.needs"), names(review?.owners ? consenters(review) : (needs ?? []).map(visible))],
    [t("proposal.other.earliest"), earliestMs > Date.now() && moment(earliestMs)],
  ]), needs?.length > 0 && el("p", { class: "soft" }, t("proposal.other.unknown", { name: quoted(node) }))),
];

// Why this device cannot stop another's change, or cannot be sure how it stands.
function obstacle(matter) {
  const { node: name, state, can = [], cancellers } = matter;
  if (!cancellers) return false;
  if (state === "cancelled" || matter.cancelled_by || !matter.is_announced) return notice("wait", changeStanding(matter));
  return !can.includes("cancel") && notice("warn",
    el("p", {}, t("proposal.cannot", { name, names: names(cancellers) })), el("p", {}, t("proposal.cannot.stolen", { name })));
}

async function looserRules(app, matter, answer) {
  const { own, node: name, can = [] } = matter, review = await reviewOf(app, matter);
  const files = reviewedFiles(matter.id), { changes = [], destinations, payee_files_needed: needed = [] } = files ?? matter;
  const unseen = review || files ? 0 : matter.more_destinations ?? 0, needsFile = can.includes("consent") && needed.length > 0;
  const seen = { ...files && { payees: files.payees }, ...matter.more_destinations > 0 && { has_read_all: true } };
  const isListed = !review && matter.direction !== "unreadable";
  return {
    title: t(own ? "proposal.banner.own" : "proposal.banner.other", { name }),
    lead: t(own ? "proposal.own.lead" : can.includes("cancel") ? "proposal.other.lead" : "proposal.cannot.lead", { name }),
    body: [
      matter.wallet && el("p", {}, t("proposal.for", { wallet: matter.wallet })),
      obstacle(matter),
      needsFile ? fileChooser(app, matter, needed) : files && notice("info", t("places.file.matches")),
      files?.file_warnings.length > 0 && notice("warn", files.file_warnings.map((line) => el("p", {}, visible(line)))),
      !review && notice("bad", t("proposal.unreadable")),
      (review || isListed) && differences(review && !files ? review : { limits: [], others: changes, destinations }),
      unseen > 0 && notice("warn", t("places.more", { number: grouped(unseen) })),
      own ? ownProgress(matter, review) : othersProgress(matter, review),
    ],
    acts: [
      can.includes("consent") && !needsFile && !unseen && button(t("do.approve"), answer(true, seen), "yes key"),
      can.includes("cancel") && button(t("proposal.stop"), answer(false), "no"),
      matter.is_announced && !can.includes("cancel") && button(t("proposal.freeze"), () => app.go("safety"), "no"),
    ],
  };
}

function hasEnded({ kind, state, direction, is_undelivered: isUndelivered, is_announced: isAnnounced }) {
  if (isToAll({ kind }) || isUndelivered || isAnnounced) return false;
  return ["declined", "failed", "cancelled", "closed"].includes(state) || (kind === "policy-change" && (!direction || !["pending", "consented", "unreadable"].includes(state)));
}

function stoppedChange(app, matter) {
  const doubt = matter?.is_undelivered ? undelivered(matter) : matter?.is_announced && t("proposal.unconfirmed", { name: matter.node });
  return { title: t("proposal.stopped"), lead: doubt || t("proposal.stopped.lead"), polls: Boolean(doubt), acts: [button(t("do.done"), app.home)] };
}

const VIEWS = { copy, "policy-change": looserRules, wallet: (_, matter, answer) => newWallet(matter, answer) };

export async function proposal(app, { id, isStopped }) {
  const { pending } = await app.ask({ do: "pending", most: 0 });
  const matter = pending.find((known) => known.id === id) ?? (await app.ask({ do: "find", prefix: id })).found[0];
  const isStopping = matter?.kind === "policy-change" && matter.is_undelivered;
  if ((isStopped || isStopping) && (!matter || matter.state === "cancelled")) return stoppedChange(app, matter);
  if (!matter || hasEnded(matter)) return { title: t("proposal.ended"), lead: t("proposal.ended.lead"), acts: [button(t("do.done"), app.home)] };
  const answer = (yes, more) => async () => {
    await (yes ? app.proven : app.ask)({ do: "answer", id, yes, ...more });
    if (matter.kind === "policy-change" && !yes) await app.go("proposal", { id, isStopped: true }, { replace: true });
    else await (isToAll(matter) ? app.again() : app.home());
  };
  const view = await (isToAll(matter) ? payeeProposal : VIEWS[matter.kind])(app, matter, answer);
  return { back: app.back, ...view, polls: view.polls || matter.is_undelivered, body: [matter.is_undelivered && notice("wait", t("proposal.undelivered")), ...view.body] };
}
proposal.live = true;
proposal.dated = true;
