// The list of payments and deposits. Only money that has left the wallet has a minus sign.
import { hideable, isHidden } from "../../amounts.mjs";
import { el, icon, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { firstDevice, moment, visible } from "../../words.mjs";
import { holdings, isKnown } from "./balance.mjs";
import { proofTitle } from "../requests/proof-text.mjs";
import { claim } from "../requests/spend.mjs";
import { stagesOf, toneOf } from "./stages.mjs";
import { moreButton, waiting } from "../requests/waiting.mjs";
import { inBrief, pastPayee, reportedPayees } from "../requests/who.mjs";

const ICONS = { in: "in", out: "out", moved: "check", open: "clock", stopped: "cross" };
const UNNAMED = { incoming: "history.deposit", received: "history.deposit", reverted: "history.deposit", "fee-only": "history.fee", moving: "history.fee" };
const SIGNS = { in: "+", out: "−" };

// A batch is named by its number of payees, since its first payee gets only a part of the sum.
const titleOf = (count, name, note) => (count > 1 ? [t("spend.batch", { count }), note].filter(Boolean).join(" · ") : name || note);

function titleOfEntry({ payee, payee_status: status, is_payee_claimed: isClaimed, payees, note }, payment) {
  if (status || isClaimed) return titleOf(payees, pastPayee(payee, status, isClaimed), note);
  if (!payment) return titleOf(payees, "", note);
  const name = payment.outputs[0]?.name;
  return titleOf(payment.outputs.length, name && pastPayee(name, null, true), payment.note);
}

// What waits is headed by what this device knows, and never by the requester's words.
function brief(payments, note) {
  const { words, claim: name } = inBrief(payments);
  return { known: words, title: titleOf(payments?.length), claims: [name, claim("spend.note", note)] };
}

function ofRequest(one) {
  const named = one.proof ? { title: proofTitle(one.proof) } : brief(one.payments, one.requester_says?.note);
  return { request: one, sats: one.sent_sats, ...named, isProof: Boolean(one.proof), args: { request: one.id } };
}

// The first device does not say "refused here" or "waiting for you", so a waiting payment is looked up on this device.
// One that is known to ask the owner needs no details.
async function ofPayment(app, payment, asked) {
  const id = payment.request_id, isAsked = asked.has(id);
  const [request] = asked.leftOut.includes(id) || !id ? [] : (await app.ask({ do: "find", prefix: id })).found;
  const stage = isAsked ? "asked" : payment.stage;
  const named = brief(request?.payments?.length > 0 ? request.payments : reportedPayees(payment), payment.note);
  return { stage, request, report: payment, isAsked, sats: payment.sent_sats, ...named, atMs: payment.created_ms, args: { id: payment.id } };
}

// A cancellation is listed as the payment that it cancels.
function ofEntry(one, held, alarms) {
  const payment = held.earlier.find(({ id }) => id === one.payment), isCancellation = payment && ["cancelling", "cancelled"].includes(one.stage);
  const title = one.channel_kind ? [t(`desk.kind.${one.channel_kind}`), one.label].filter(Boolean).join(": ") : one.label || titleOfEntry(one, payment);
  return {
    stage: one.stage, sats: isCancellation ? payment.sent_sats : Math.abs(one.sats), title, atMs: one.time * 1000, args: { id: one.payment, txid: one.txid },
    isOverruled: alarms.some((alarm) => alarm.txid === one.txid),
  };
}

// Merge the first device's lists with the `requests` that only this device knows. What is still open comes first.
export async function activity(app, held, requests = []) {
  const [{ alarms }, asked] = await Promise.all([app.phone.act("alarms"), waiting(app, "pending")]);
  const payments = await Promise.all(held.payments.map((one) => ofPayment(app, one, asked)));
  const inHistory = held.earlier.filter(({ id }) => held.history.some((one) => one.payment === id));
  const replacements = inHistory.flatMap((one) => one.attempts.map((attempt) => attempt.txid));
  const listed = new Set([...held.payments.flatMap((one) => [one.request_id, one.txid]), ...held.history.map((one) => one.txid), ...replacements]);
  const unlisted = requests.filter((one) => !listed.has(one.id) && !(one.txid && listed.has(one.txid)));
  const all = [...unlisted.map(ofRequest), ...payments, ...held.history.map((one) => ofEntry(one, held, alarms))];
  const own = all.filter((one) => one.request);
  (await stagesOf(app, own)).forEach((stage, at) => { own[at].stage = stage; });
  const isOpen = (one) => toneOf(one.stage) === "open";
  return all.sort((one, other) => isOpen(other) - isOpen(one) || (other.atMs ?? Date.now()) - (one.atMs ?? Date.now()));
}

function item(app, wallet, { stage, sats, title, known, claims = [], atMs, args, isOverruled, isProof }) {
  const tone = toneOf(stage), sign = isHidden() ? "" : (SIGNS[tone] ?? "");
  return el("li", {}, el("button", { type: "button", class: `item ${tone}`, onclick: () => app.go("payment", { wallet, ...args }) },
    el("span", { class: "mark" }, icon(ICONS[tone])),
    el("span", { class: known ? "name whole" : "name" }, known || (title ? el("bdi", {}, visible(title)) : t(UNNAMED[stage] ?? "history.payment"))), " ",
    el(tone === "stopped" ? "s" : "span", { class: "sum" }, !isProof && `${sign}${hideable(sats)}`), " ",
    el("span", { class: isOverruled ? "status wrong" : "status" }, t(isOverruled ? "history.overruled" : isProof ? "text-proof.no-coins" : `stage.${stage}.short`)), " ",
    atMs > 0 && el("time", {}, moment(atMs)),
    claims.some(Boolean) && el("span", { class: "source" }, claims)));
}

export const activityList = (app, wallet, items) => el("ol", { class: "activity card" }, items.map((one) => item(app, wallet, one)));

// Return the ids of the requests that only "Show more" leads to: no banner asks for them, and the first device does not list them.
export const undescribed = (opened, asked, held) => opened.leftOut.filter((id) => !asked.has(id) && !held.payments.some((one) => one.request_id === id));

// Return a wallet's requests that have no banner. The owner can also refuse those.
export const unasked = (opened, asked, wallet) => opened.open.filter((one) => one.wallet === wallet && !asked.has(one.id));

export async function history(app, { wallet }) {
  const [held, opened, asked] = await Promise.all([holdings(app, wallet, 5_000), waiting(app, "open"), waiting(app, "pending", 1)]);
  const items = await activity(app, held, unasked(opened, asked, wallet));
  return {
    title: t("history.title"),
    back: app.home,
    polls: held.isMoving,
    body: [
      held.fault && notice("warn", t("history.old"), " ", held.fault),
      moreButton(app, undescribed(opened, asked, held).length),
      items.length > 0 ? activityList(app, wallet, items) : el("p", { class: "soft" }, t(isKnown(held) ? "history.empty" : "balance.asking", { first: firstDevice() })),
      held.left_out > 0 && el("p", { class: "foot" }, t("history.left-out", { count: held.left_out, first: firstDevice() })),
    ],
  };
}
history.live = true;
