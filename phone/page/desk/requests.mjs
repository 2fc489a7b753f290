// The payments and proofs that wait for approvals, with who has given theirs.
import { hideable } from "../amounts.mjs";
import { banner, button, card, el } from "../dom.mjs";
import { t } from "../text.mjs";
import { holdings } from "../views/wallet/balance.mjs";
import { proofTitle } from "../views/requests/proof-text.mjs";
import { precedents } from "../views/requests/spend.mjs";
import { stillLines } from "../views/requests/still.mjs";
import { answerLines, answersIn, answersTo } from "../views/wallet/timeline.mjs";
import { moreButton, waiting } from "../views/requests/waiting.mjs";
import { inBrief, reportedPayees } from "../views/requests/who.mjs";
import { asker, grouped, moment, quoted, visible } from "../words.mjs";
import { abridged } from "./table.mjs";

// More rows would push the balance off the screen.
const MOST_IN_OVERVIEW = 3;

// The devices give no approval before the treasurers have, so without `still` they are named only then.
function progress(answers, isAsked) {
  const still = stillLines(answers);
  if (still) return [isAsked && t("desk.request.yours"), ...still, ...answerLines(answers, undefined, false)].filter(Boolean);
  if (answers && answers.nodes_needed === undefined) return answerLines(answers); // the first device's overview has no count
  if (!answers?.nodes_needed) return [t("desk.request.no-answers")];
  const isPerson = (name) => answers.people.includes(name), needed = answers.nodes_needed;
  const count = Math.min(answers.approved.filter((name) => !isPerson(name)).length, needed);
  const waitsForPeople = !count && [...answers.missing, ...answers.unknown].some(isPerson);
  const devices = answerLines(answers, (name) => !isPerson(name) && (!waitsForPeople || answers.refused.includes(name)));
  const line = (key, parts) => parts.length > 0 && t(key, { answers: parts.join(" · ") });
  return [
    isAsked && t("desk.request.yours"),
    line("desk.request.people", answerLines(answers, isPerson)),
    line("desk.request.devices", waitsForPeople ? devices : [t("timeline.count", { count, needed }), ...devices]),
  ].filter(Boolean);
}

// A name is the requester's own word, so it never heads a row.
function payee(paid, unlisted) {
  const { words, claim, needsCheck } = inBrief(paid);
  const place = paid.length > 1 ? !words && t("desk.payee-count", { count: paid.length, number: grouped(paid.length) }) : abridged(visible(paid[0]?.to ?? ""));
  return [
    el("span", { class: "payee" }, el("b", { class: needsCheck && "to-check" }, words || place || unlisted), words && place && [" ", el("span", { class: "soft" }, place)]),
    claim,
  ];
}

// Only `by` has signed the request. `origin`, the names and `note` are its own words.
function item({ otherWallet, proof, sats, by, origin, paid, note, answers, isAsked, untilMs, flags = [], act }) {
  const from = t(origin ? "desk.request.through" : "desk.request.by", { name: visible(by), origin: visible((origin ?? "").slice(0, 32)) });
  return el("li", { class: isAsked && "asks" },
    el("span", { class: "lines" },
      proof ? el("span", { class: "payee" }, el("b", {}, proofTitle(proof))) : payee(paid, t(sats ? "desk.kind.pay" : "spend.nobody")),
      el("small", {}, from, note && [" · ", el("bdi", {}, quoted(note))]),
      otherWallet && el("small", {}, t("desk.request.wallet", { wallet: otherWallet })),
      flags.length > 0 && el("b", { class: "flags" }, flags.join(" · "))),
    el("span", { class: "lines progress" },
      progress(answers, isAsked).map((line) => el("small", {}, line)),
      untilMs > Date.now() && el("small", {}, t("desk.request.until", { time: moment(untilMs) }))),
    proof ? el("span", { class: "soft" }, t("text-proof.no-coins")) : el("b", {}, hideable(sats)),
    act);
}

async function ofRequest(app, one, isAsked, members) {
  const { id, wallet } = one, says = one.requester_says ?? {};
  return item({
    proof: one.proof, sats: one.sent_sats, by: asker(one.client), origin: says.origin, note: says.note, answers: await answersTo(app, one, members), isAsked, untilMs: one.expires_at_ms,
    otherWallet: wallet !== app.wallet && wallet, flags: precedents(one), paid: one.payments ?? [],
    act: isAsked ? button(t("desk.request.review"), () => app.go("approval", { id }), "small") : button(t("desk.request.show"), () => app.go("payment", { wallet, request: id }), "quiet small"),
  });
}

const ofPayment = (app, one) => item({
  sats: one.sent_sats, by: app.firstDevice, origin: one.device, note: one.note, answers: one.approvals.length > 0 && answersIn(one), untilMs: one.deadline_ms,
  paid: reportedPayees(one),
  act: button(t("desk.request.show"), () => app.openPayment(app.wallet, one.id), "quiet small"),
});

// A node that is not running answers nothing, and the page then shows what is known without it.
export const orElse = (asked, fallback) => asked.catch((error) => {
  if (error.code !== "not-running") throw error;
  return fallback;
});

export const openRequests = (app, limit) => Promise.all([
  orElse(waiting(app, "open", limit), { leftOut: [] }), orElse(waiting(app, "pending", limit), { pending: [], leftOut: [] }),
]);

const onlyWatches = ({ state }) => state.role === "viewer" && !state.may.send;

// `opened` has this device's own view of all wallets' requests, unless it is stopped. The first device adds its newest payments.
function backlogOf(held, opened, asking) {
  const { open = [], leftOut } = opened, asked = asking.pending.filter((one) => one.kind === "request");
  const older = asked.filter(({ id }) => !open.some((one) => one.id === id));
  const described = [...older, ...open], undescribed = leftOut.filter((id) => !older.some((one) => one.id === id)).length;
  const payments = held.payments.filter((one) => ["queued", "awaiting_approval"].includes(one.status) && !opened.has?.(one.request_id));
  return { described, undescribed, payments, count: described.length + undescribed + payments.length, askedCount: asked.length + asking.leftOut.length };
}

const counted = (key, count) => t(key, { count, number: grouped(count) });

const headline = ({ count, payments }) => counted(payments.length ? "desk.requests.at-least" : "desk.requests.count", count);

async function list(app, described, payments, asking) {
  const isPending = ({ id }) => Boolean(asking.has?.(id)), { members } = described.length ? await app.ask({ do: "members" }) : {};
  const sorted = [...described].sort((one, other) => isPending(other) - isPending(one));
  const items = [...await Promise.all(sorted.map((one) => ofRequest(app, one, isPending(one), members))), ...payments.map((one) => ofPayment(app, one))];
  return items.length ? el("ul", { class: "requests" }, items) : el("p", { class: "soft" }, t("desk.requests.none"));
}

// Return the banner that replaces the overview's list if that would be too long, or else false.
export function backlogBanner(app, held, opened, asking) {
  const backlog = backlogOf(held, opened, asking), { count, askedCount } = backlog;
  const text = askedCount ? counted("desk.requests.asked", askedCount) : t("desk.requests.all");
  return !onlyWatches(app) && count > MOST_IN_OVERVIEW && banner(askedCount ? "asks" : "wait", headline(backlog), text, () => app.go("requests"));
}

export async function requestsCard(app, held, opened, asking) {
  const { described, payments } = backlogOf(held, opened, asking);
  return !onlyWatches(app) && Boolean(opened.open || payments.length) && card(
    el("h2", {}, t("desk.requests")), await list(app, described.filter((one) => one.wallet === app.wallet), payments, asking));
}

export async function requests(app) {
  const [held, [opened, asking]] = await Promise.all([holdings(app, app.wallet, 15_000), openRequests(app)]);
  const backlog = backlogOf(held, opened, asking);
  return {
    title: t("desk.requests"),
    back: app.home,
    body: [card(el("h2", {}, headline(backlog)), await list(app, backlog.described, backlog.payments, asking), moreButton(app, backlog.undescribed))],
  };
}
requests.live = true;
