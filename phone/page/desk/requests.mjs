// The payments that wait for approvals, with who has given theirs.
import { hideable } from "../amounts.mjs";
import { button, card, el } from "../dom.mjs";
import { t } from "../text.mjs";
import { answerLines, answersIn, answersTo } from "../views/timeline.mjs";
import { asker, quoted, visible } from "../words.mjs";

// The devices give no approval before the treasurers have, so they are named only then.
function progress(answers, isAsked) {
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

// Only `by` has signed the request. `origin`, `name` and `note` are its own words.
function item({ sats, by, origin, name, note, answers, isAsked, act }) {
  const said = [name, note].filter(Boolean).join(", ");
  return el("li", {},
    el("span", { class: "lines" },
      el("span", {}, el("b", {}, t(origin ? "desk.request.through" : "desk.request.by", { name: visible(by), origin: visible((origin ?? "").slice(0, 32)) })), " ", said && el("bdi", {}, quoted(said))),
      progress(answers, isAsked).map((line) => el("small", {}, line))),
    el("b", {}, hideable(sats)),
    act);
}

async function ofRequest(app, one, isAsked) {
  const { id, wallet } = one, says = one.requester_says ?? {};
  return item({
    sats: one.sent_sats, by: asker(one.client), origin: says.origin, name: one.payments?.[0]?.unverified_name, note: says.note, answers: await answersTo(app, one), isAsked,
    act: isAsked ? button(t("desk.request.review"), () => app.go("approval", { id }), "small") : button(t("desk.request.show"), () => app.go("payment", { wallet, request: id }), "quiet small"),
  });
}

const ofPayment = (app, one) => item({
  sats: one.sent_sats, by: app.firstDevice, origin: one.device, name: one.outputs[0]?.name, note: one.note, answers: one.approvals.length > 0 && answersIn(one),
  act: button(t("desk.request.show"), () => app.openPayment(app.wallet, one.id), "quiet small"),
});

// `open` has this device's own view of the requests, unless it is stopped. The first device adds the others.
export async function requestsCard(app, held, open, isPending) {
  if (app.state.role === "viewer" && !app.state.may.send) return false;
  const requests = (open ?? []).filter((one) => one.wallet === app.wallet).sort((one, other) => isPending(other) - isPending(one));
  const isUnknown = (one) => ["queued", "awaiting_approval"].includes(one.status) && !requests.some(({ id }) => id === one.request_id);
  const items = [...await Promise.all(requests.map((one) => ofRequest(app, one, isPending(one)))), ...held.payments.filter(isUnknown).map((one) => ofPayment(app, one))];
  return Boolean(open || items.length) && card(
    el("h2", {}, t("desk.requests")),
    items.length ? el("ul", { class: "requests" }, items) : el("p", { class: "soft" }, t("desk.requests.none")));
}
