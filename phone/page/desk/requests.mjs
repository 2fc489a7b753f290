// The payments that wait for approvals, with who has given theirs.
import { hideable } from "../amounts.mjs";
import { button, card, el } from "../dom.mjs";
import { t } from "../text.mjs";
import { precedents } from "../views/spend.mjs";
import { stillLines } from "../views/still.mjs";
import { answerLines, answersIn, answersTo } from "../views/timeline.mjs";
import { moreButton } from "../views/waiting.mjs";
import { asker, grouped, moment, quoted, visible } from "../words.mjs";
import { abridged } from "./table.mjs";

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

// A name is the requester's own word, so it stands in quotes and never without the address.
function payee(paid, unlisted) {
  if (paid.length > 1) return el("b", {}, t("desk.payee-count", { count: paid.length, number: grouped(paid.length) }));
  const [{ name, to } = {}] = paid, place = to && abridged(visible(to));
  return name ? [el("b", {}, el("bdi", {}, quoted(name))), " ", el("span", { class: "soft" }, place)] : el("b", {}, place || unlisted);
}

// Only `by` has signed the request. `origin`, the names and `note` are its own words.
function item({ sats, by, origin, paid, note, answers, isAsked, untilMs, flags = [], act }) {
  const from = t(origin ? "desk.request.through" : "desk.request.by", { name: visible(by), origin: visible((origin ?? "").slice(0, 32)) });
  return el("li", { class: isAsked && "asks" },
    el("span", { class: "lines" },
      el("span", { class: "payee" }, payee(paid, t(sats ? "desk.kind.pay" : "spend.nobody"))),
      el("small", {}, from, note && [" · ", el("bdi", {}, quoted(note))]),
      flags.length > 0 && el("b", { class: "flags" }, flags.join(" · "))),
    el("span", { class: "lines progress" },
      progress(answers, isAsked).map((line) => el("small", {}, line)),
      untilMs > Date.now() && el("small", {}, t("desk.request.until", { time: moment(untilMs) }))),
    el("b", {}, hideable(sats)),
    act);
}

async function ofRequest(app, one, isAsked) {
  const { id, wallet } = one, says = one.requester_says ?? {};
  return item({
    sats: one.sent_sats, by: asker(one.client), origin: says.origin, note: says.note, answers: await answersTo(app, one), isAsked, untilMs: one.expires_at_ms,
    flags: precedents(one), paid: (one.payments ?? []).map(({ to, unverified_name: name }) => ({ to, name })),
    act: isAsked ? button(t("desk.request.review"), () => app.go("approval", { id }), "small") : button(t("desk.request.show"), () => app.go("payment", { wallet, request: id }), "quiet small"),
  });
}

const ofPayment = (app, one) => item({
  sats: one.sent_sats, by: app.firstDevice, origin: one.device, note: one.note, answers: one.approvals.length > 0 && answersIn(one), untilMs: one.deadline_ms,
  paid: one.outputs.map(({ address: to, name }) => ({ to, name })),
  act: button(t("desk.request.show"), () => app.openPayment(app.wallet, one.id), "quiet small"),
});

// `open` has this device's own view of the requests, unless it is stopped. The first device adds the others.
export async function requestsCard(app, held, { open, leftOut = [] }, asking) {
  if (app.state.role === "viewer" && !app.state.may.send) return false;
  const isPending = ({ id }) => Boolean(asking.has?.(id)), older = asking.pending.filter(({ id }) => leftOut.includes(id));
  const requests = [...older, ...open ?? []].filter((one) => one.wallet === app.wallet).sort((one, other) => isPending(other) - isPending(one));
  const isUnknown = (one) => ["queued", "awaiting_approval"].includes(one.status) && !leftOut.includes(one.request_id) && !requests.some(({ id }) => id === one.request_id);
  const items = [...await Promise.all(requests.map((one) => ofRequest(app, one, isPending(one)))), ...held.payments.filter(isUnknown).map((one) => ofPayment(app, one))];
  return Boolean(open || items.length) && card(
    el("h2", {}, t("desk.requests")),
    items.length ? el("ul", { class: "requests" }, items) : !leftOut.length && el("p", { class: "soft" }, t("desk.requests.none")),
    moreButton(app, leftOut.length - older.length));
}
