// One payment as the first device reports it, and its cancellation.
import { address, amount, button, card, el, facts, notice } from "../dom.mjs";
import { unlock } from "../passkey.mjs";
import { length, moment, names, plain, sats, short } from "../words.mjs";

const STATUS = {
  queued: ["wait", "It waits for coins", "The first device drafts it as soon as coins are free."],
  awaiting_approval: ["wait", "It waits for approval", "Nothing is paid yet. The first device sends it once enough devices have signed."],
  signed: ["wait", "It is signed", "It may not have reached the network yet. The first device keeps sending it."],
  broadcast: ["good", "It is sent", "The network has it, but it is not confirmed yet."],
  confirmed: ["good", "It is paid", "It is confirmed in a block."],
  cancelling: ["wait", "It is being cancelled", "It can still be mined until the cancellation is confirmed."],
  cancelled: ["bad", "It is cancelled", "It was not paid."],
  withdrawn: ["bad", "It is withdrawn", "It was not paid, and its coins are free again."],
  failed: ["bad", "It was not paid", "It has failed."],
};

const REASONS = {
  refused: "Too many devices refused it.",
  rejected: "The network rejected it.",
  expired: "It was not approved in time.",
  conflict: "Another transaction spent its coins.",
  duplicate: "The payment that it replaces was mined after all.",
};

const OPEN = ["queued", "awaiting_approval", "signed", "broadcast"];

const answered = (one, answer) => names(one.approvals.filter((said) => said.answer === answer).map((said) => said.name));

export const summary = (one) => [
  amount(one.sent_sats),
  one.payees.length === 1
    ? [el("p", { class: "soft to" }, "to ", one.payees[0].name && el("bdi", {}, `“${one.payees[0].name}”`)), address(one.payees[0].to)]
    : el("p", { class: "soft to" }, `to ${one.payees.length} payees`),
];

// The latest answer about each payment, so that the view never waits for the first device.
const known = new Map();

export async function progress(app, { wallet, id }) {
  const fault = app.chores.every(2_000, `payment ${id}`, async () => known.set(id, await app.phone.act("payment", { wallet, payment: id })));
  const one = known.get(id), done = button("Done", app.home);
  if (!one) return { title: "Asking the first device…", body: [fault && notice("wait", `Its status is not known: ${plain(fault)}`)], acts: [done] };
  const [kind, title, lead] = STATUS[one.status];
  const isAsking = one.request_id && ["awaiting_approval", "cancelling"].includes(one.status);
  const isAskedHere = isAsking && (await app.ask({ do: "pending" })).pending.some((asked) => asked.id === one.request_id);
  const cancel = async () => app.go("cancel", await app.phone.act("draft-cancel", { wallet, payment: id }));
  return {
    title,
    back: app.back,
    body: [
      notice(kind, (one.status === "failed" && REASONS[one.reason]) || lead, ["withdrawn", "failed"].includes(one.status) && !one.final && " It can still be mined if a device signed it."),
      fault && notice("wait", `Nothing newer is known: ${plain(fault)}`),
      isAsking && one.number && card(el("p", { class: "soft" }, "If another device asks for a number, type this one there"), el("p", { class: "amount" }, one.number.replace(/^(\d{3})/, "$1\u202f"))),
      card(summary(one), facts([
        ["Note", one.note && el("bdi", {}, `“${one.note}”`)],
        ["Fee", one.fee_sats > 0 && sats(one.fee_sats)],
        ["Approved", answered(one, "approved")],
        ["Refused", answered(one, "refused")],
        ["No answer yet", isAsking && answered(one, "missing")],
        ["Time left", isAsking && length(one.deadline_s * 1000 - Date.now())],
        ["Started", moment(one.created_s * 1000), one.origin && el("span", { class: "soft" }, `on ${one.origin}`)],
        ["Transaction", one.txid && el("code", {}, short(one.txid))],
        ["Payment", el("code", {}, one.id.slice(0, 12))],
      ])),
    ],
    acts: [
      isAskedHere && button("Answer it", () => app.go("payment", { id: one.request_id })),
      done,
      app.state.role === "node" && OPEN.includes(one.status) && button("Cancel this payment", cancel, "no"),
    ],
  };
}
progress.live = true;
progress.polls = true;

// Confirm a draft, and show its payment. A first device of release 3 names no payment.
export async function confirm(app, { spend, wallet }) {
  const { id, payment } = await app.phone.act("pay", { spend, secret: await unlock(app.state.passkey) });
  known.delete(payment);
  app.chores.reset();
  if (payment) await app.go("progress", { wallet, id: payment }, { replace: true });
  return { id, payment };
}

export async function cancel(app, one) {
  return {
    title: "Cancel this payment?",
    lead: one.on_chain
      ? "It is signed, so its coins must be sent back to this wallet. A miner may still confirm the payment first."
      : "It is not signed, so cancelling is free.",
    back: app.back,
    body: [
      [...(one.warnings ?? []), ...one.notices].map((line) => notice("wait", plain(line))),
      card(summary(one.earlier), facts([["Fee for cancelling", one.on_chain && sats(one.fee_sats)]])),
    ],
    acts: [button("Cancel it with face or finger", () => confirm(app, one), "wrong"), button("Keep it", app.back, "no")],
  };
}
