// Speeding a payment up, and cancelling it. Both replace its transaction, so both are drafts that need approvals.
import { money } from "../amounts.mjs";
import { button, card, details, facts, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { ownRate, rateCard, withAnyRate } from "./own-rate.mjs";
import { confirm, notices, whoApproves } from "./review.mjs";
import { coinRows, detailRows, payees, totalRow, warnings } from "./spend.mjs";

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
    card(payees({ ...one, payments: one.payments.map((paid) => ({ ...paid, is_first: false })) }), facts([[t("bump.old-fee"), money(one.earlier_fee_sats)], [t("bump.new-fee"), money(one.fee_sats)], ...coinRows(one), totalRow(one)]),
      ownRate(app, one, one.rate, (rate) => bumpAt(app, one, rate))),
    whoApproves(one),
    details(facts(detailRows(one))),
  ],
  acts: [button(t(one.from_amount ? "bump.confirm.from-amount" : "bump.confirm"), () => confirm(app, one), "key"), button(t("bump.keep"), app.back, "no")],
});

export const bump = (app, one) => (one.payments ? bumpReview(app, one) : rateForm(app, one));
bump.dated = true;

export function cancel(app, one) {
  const payments = one.earlier.outputs.map((paid) => ({ to: paid.address ?? "", amount_sats: paid.sats, unverified_name: paid.name }));
  return {
    title: t("cancel.title"),
    lead: t(one.on_chain ? "cancel.on-chain" : "cancel.free"),
    back: app.back,
    body: [
      notices(one),
      warnings(one),
      card(payees({ ...one.earlier, payments }), facts([[t("cancel.fee"), one.on_chain && money(one.fee_sats)], ...coinRows(one)])),
      one.on_chain && whoApproves(one),
    ],
    acts: [button(t("cancel.confirm"), () => confirm(app, one), "wrong key"), button(t("cancel.keep"), app.back, "no")],
  };
}
cancel.dated = true;
