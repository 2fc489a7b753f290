// Speeding a payment up, and cancelling it. Both replace its transaction, so both are drafts that need approvals.
import { money } from "../../amounts.mjs";
import { button, card, details, facts, notice } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { ownRate, rateCard, withAnyRate } from "./own-rate.mjs";
import { confirm, notices, redraft, whoApproves } from "./review.mjs";
import { coinRows, detailRows, payees, totalRow, warnings } from "../requests/spend.mjs";
import { reportedPayees } from "../requests/who.mjs";

const bumpAt = async (app, { wallet, earlier }, rate) =>
  app.go("bump", { ...(await app.phone.act("draft-bump", { wallet, payment: earlier.id, rate })), rate }, { replace: true });

// Show the draft of a higher fee, or ask for a rate if the estimate is too high to be used unasked.
export async function speedUp(app, wallet, id) {
  const one = await app.phone.act("draft-bump", { wallet, payment: id }).catch((error) => {
    if (error.code !== "fee-estimate-too-high") throw error;
    return { wallet, earlier: { id }, why: error.message };
  });
  await app.go("bump", one);
}

const rateForm = (app, one) => ({
  title: t("bump.title"),
  lead: one.why,
  back: app.back,
  body: [rateCard()],
  acts: [button(t("do.continue"), () => withAnyRate((rate) => bumpAt(app, one, rate)))],
});

const bumpReview = (app, one) => ({
  title: t("bump.title"),
  lead: t("bump.lead"),
  back: app.back,
  body: [
    one.from_amount && notice("warn", t("bump.from-amount", { amount: money(one.fee_sats - one.earlier_fee_sats) })),
    notices(one),
    warnings(one),
    card(payees(one), facts([[t("bump.old-fee"), money(one.earlier_fee_sats)], [t("bump.new-fee"), money(one.fee_sats)], ...coinRows(one), totalRow(one)]),
      ownRate(app, one, one.rate, (rate) => bumpAt(app, one, rate))),
    whoApproves(one),
    details(facts(detailRows(one))),
  ],
  acts: [button(t(one.from_amount ? "bump.confirm.from-amount" : "bump.confirm"), () => confirm(app, one), "key"), button(t("bump.keep"), app.back, "no")],
});

export const bump = (app, one) => (one.payments ? bumpReview(app, one) : rateForm(app, one));
bump.dated = true;

// Return true if this device refused a request during a freeze that is over. The refusal stays.
export async function hasThawed(app, request) {
  if (request?.state !== "refused" || !request.codes.includes("policy-frozen")) return false;
  const { wallets } = await app.ask({ do: "status" });
  return wallets.some(({ name, frozen }) => name === request.wallet && !frozen);
}

// Show the cancellation of the payment `id`, after which `order` takes the place of its transaction `txid`.
// A payment that has been signed meanwhile can only be cancelled.
export async function sendAgain(app, id, txid, order) {
  const draft = await app.phone.act("draft-cancel", { wallet: order.wallet, payment: id });
  await app.go("cancel", { ...draft, next: !draft.on_chain && { ...order, replaces: txid } });
}

// Only what was entered here is offered, or a thief's request would become the owner's own, which needs no number.
export function sendAgainButton(app, { wallet, id, payment, request }) {
  const isOwn = app.state.desk ? app.state.has_client && payment.origin === "terminal" : request.is_own;
  if (!isOwn || !payment.can_cancel || payment.kind !== "pay" || request.payments?.length !== 1) return false;
  const [{ to, amount_sats: sats }] = request.payments;
  const order = { wallet, to, amount: `${sats} sat`, within: 6, note: payment.note };
  return button(t("resend.button"), () => sendAgain(app, id, request.txid, order), "yes");
}

export function cancel(app, one) {
  const carryOut = async () => {
    await confirm(app, one);
    if (one.next) await redraft(app, one.next).catch((error) => { throw new Failure(t("resend.failed", { why: error.message })); });
  };
  return {
    title: t(one.next ? "resend.title" : "cancel.title"),
    lead: t(one.next ? "resend.lead" : one.on_chain ? "cancel.on-chain" : "cancel.free"),
    back: app.back,
    body: [
      notices(one),
      warnings(one),
      card(payees({ ...one.earlier, payments: reportedPayees(one.earlier) }), facts([[t("cancel.fee"), one.on_chain && money(one.fee_sats)], ...coinRows(one)])),
      one.on_chain && whoApproves(one),
    ],
    acts: [button(t("cancel.confirm"), carryOut, "wrong key"), button(t("cancel.keep"), app.back, "no")],
  };
}
cancel.dated = true;
