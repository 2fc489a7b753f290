// The list of payments and deposits. Only money that has left the wallet has a minus sign.
import { hideable, isHidden } from "../amounts.mjs";
import { el, icon, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { firstDevice, moment, visible } from "../words.mjs";
import { holdings, isKnown } from "./balance.mjs";
import { stageOfEntry, stageOfPayment, stageOfRequest, toneOf } from "./stages.mjs";

const ICONS = { in: "in", out: "out", open: "clock", stopped: "cross" };
const SIGNS = { in: "+", out: "−" };

const ofRequest = (one) => ({
  stage: stageOfRequest(one), sats: one.sent_sats, title: one.payments?.[0]?.unverified_name || one.requester_says?.note, args: { request: one.id },
});

const ofPayment = (one) => ({
  stage: stageOfPayment(one), sats: one.sent_sats, title: one.outputs[0]?.name || one.note, atMs: one.created_ms, args: { id: one.id },
});

const ofEntry = (one) => ({
  stage: stageOfEntry(one), sats: Math.abs(one.sats), title: one.label, atMs: one.at_s * 1000, args: { id: one.payment_id, txid: one.txid },
});

// Merge the first device's lists with the `requests` that only this device knows. What is still open comes first.
export function activity(held, requests = []) {
  const listed = new Set([...held.payments.flatMap((one) => [one.request_id, one.txid]), ...held.history.map((one) => one.txid)]);
  const unlisted = requests.filter((one) => !listed.has(one.id) && !(one.txid && listed.has(one.txid)));
  const all = [...unlisted.map(ofRequest), ...held.payments.map(ofPayment), ...held.history.map(ofEntry)];
  const isOpen = (one) => toneOf(one.stage) === "open";
  return all.sort((one, other) => isOpen(other) - isOpen(one) || (other.atMs ?? Date.now()) - (one.atMs ?? Date.now()));
}

function item(app, wallet, { stage, sats, title, atMs, args }) {
  const tone = toneOf(stage), sign = isHidden() ? "" : (SIGNS[tone] ?? "");
  return el("li", {}, el("button", { type: "button", class: `item ${tone}`, onclick: () => app.go("payment", { wallet, ...args }) },
    el("span", { class: "mark" }, icon(ICONS[tone])),
    el("span", { class: "name" }, title ? el("bdi", {}, visible(title)) : t(tone === "in" || stage === "reverted" ? "history.deposit" : "history.payment")), " ",
    el(tone === "stopped" ? "s" : "span", { class: "sum" }, `${sign}${hideable(sats)}`), " ",
    el("span", { class: "status" }, t(`stage.${stage}.short`)), " ",
    atMs > 0 && el("time", {}, moment(atMs))));
}

export const activityList = (app, wallet, items) => el("ol", { class: "activity card" }, items.map((one) => item(app, wallet, one)));

export async function history(app, { wallet }) {
  const held = await holdings(app, wallet, 5_000), items = activity(held);
  return {
    title: t("history.title"),
    back: app.home,
    body: [
      held.fault && notice("warn", t("history.old"), " ", held.fault),
      items.length > 0 ? activityList(app, wallet, items) : el("p", { class: "soft" }, t(isKnown(held) ? "history.empty" : "balance.asking", { first: firstDevice() })),
      held.left_out > 0 && el("p", { class: "foot" }, t("history.left-out", { count: held.left_out, first: firstDevice() })),
    ],
  };
}
history.live = true;
