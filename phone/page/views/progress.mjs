// One payment as the first device reports it, and its cancellation.
import { address, amount, button, card, el, facts, notice } from "../dom.mjs";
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

// These statuses are those of the swap's coins, and say nothing of the invoice.
const SWAP = {
  broadcast: ["wait", "The swap's coins are sent", "The provider pays the invoice once they are confirmed."],
  confirmed: ["wait", "The swap's coins are confirmed", "The invoice is paid only once the provider has taken them. The history then says so."],
};

const REASONS = {
  refused: "Too many devices refused it.",
  rejected: "The network rejected it.",
  expired: "It was not approved in time.",
  conflict: "Another transaction spent its coins.",
  duplicate: "The payment that it replaces was mined after all.",
};

const OPEN = ["queued", "awaiting_approval", "signed", "broadcast"];

const answered = (one, ...decisions) => names(one.approvals.filter((said) => decisions.includes(said.decision)).map((said) => said.node));

export const summary = (one) => [
  amount(one.sent_sats),
  one.outputs.length === 1
    ? [el("p", { class: "soft to" }, "to ", one.outputs[0].name && el("bdi", {}, `“${one.outputs[0].name}”`)), address(one.outputs[0].address ?? "a script")]
    : el("p", { class: "soft to" }, `to ${one.outputs.length} payees`),
];

// The latest answer about each payment, so that the view never waits for the first device.
const known = new Map();

export async function progress(app, { wallet, id }) {
  const fault = app.chores.every(2_000, `payment ${id}`, async () => known.set(id, await app.phone.act("payment", { wallet, payment: id })));
  const one = known.get(id), done = button("Done", app.home);
  if (!one) return { title: "Asking the first device…", body: [fault && notice("wait", `Its status is not known: ${plain(fault)}`)], acts: [done] };
  const [kind, title, lead] = (one.kind === "invoice" && SWAP[one.status]) || STATUS[one.status];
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
        ["Approved", answered(one, "approve")],
        ["Refused", answered(one, "refuse")],
        ["No answer yet", isAsking && answered(one, "ask", null)],
        ["Waits for a delay", isAsking && answered(one, "wait")],
        ["Time left", isAsking && length(one.deadline_ms - Date.now())],
        ["Started", moment(one.created_ms), one.device && el("span", { class: "soft" }, `on ${one.device}`)],
        ["Transaction", one.txid && el("code", {}, short(one.txid))],
        ["Payment", el("code", {}, one.id.slice(0, 12))],
      ])),
    ],
    acts: [
      isAskedHere && button("Answer it", () => app.go("payment", { id: one.request_id })),
      done,
      one.origin === "device" && one.device === app.state.name && OPEN.includes(one.status) && button("Cancel this payment", cancel, "no"),
    ],
  };
}
progress.live = true;
progress.polls = true;

// Confirm a draft, and show its payment. A first device of release 3 names no payment.
export async function confirm(app, { spend, wallet }) {
  const { id, payment } = await app.phone.act("pay", { spend, secret: await app.passkey() });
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
