// The last screen before the passkey: the first device's draft as this device parsed it, its fee, and who must approve.
import { fiat, money, price } from "../../amounts.mjs";
import { button, card, details, el, facts, notice, radios } from "../../dom.mjs";
import { failedAt } from "../../errors.mjs";
import { rich, t } from "../../text.mjs";
import { firstDevice, length, moment, names, oneOf, quoted, visible, withoutCommands } from "../../words.mjs";
import { clock } from "../settings/clock.mjs";
import { expiry } from "./expiry.mjs";
import { tierTitle } from "../rules/limit-words.mjs";
import { checkRateIsUsed, ownRate } from "./own-rate.mjs";
import { forgetPayment } from "./payment-facts.mjs";
import { lacksIntent, whyRefused } from "../requests/reasons.mjs";
import { isRefusedElsewhere, overruling } from "../requests/refusing.mjs";
import { claim, coinRows, detailRows, feeRows, invoiceClaims, payees, totalRow, warnings } from "../requests/spend.mjs";
import { awaitsChain, isRefusedByOwner } from "./stages.mjs";
import { budgetLine } from "../requests/still.mjs";
import { onComputer } from "../technical.mjs";
import { nextEnd } from "./timeline.mjs";
import { reportedPayees } from "../requests/who.mjs";

const SPEEDS = [2, 6, 144];

// Confirm a draft, and show its payment.
async function send(app, { spend, wallet, on_chain: onChain, earlier_fee_sats: earlierFee }) {
  const action = onChain !== undefined ? "cancel" : earlierFee !== undefined ? "bump" : "pay";
  const { id, payment } = await app.phone.act("pay", { spend, secret: await app.passkey() }).catch((error) => { throw failedAt(action, error); });
  forgetPayment(payment);
  app.chores.reset();
  history.replaceState({ name: "home", args: {} }, ""); // going back must not offer this draft again
  await app.go("payment", { wallet, id: payment, request: id });
}

// Return true if a draft only continues a request that this device's rules have refused, and would not refuse now.
export async function isStuck(app, { earlier, needs, txid }) {
  if (earlier?.status !== "awaiting_approval" || !earlier.request_id || !needs || needs.own === "refuse") return false;
  const [request] = (await app.ask({ do: "find", prefix: earlier.request_id })).found;
  return request?.state === "refused" && request.txid === txid && !isRefusedByOwner(request);
}

export async function confirm(app, one) {
  checkRateIsUsed();
  if (await isStuck(app, one)) return void (await app.go("payment", { wallet: one.wallet, id: one.earlier.id }, { replace: true }));
  await (isRefusedElsewhere(one) ? app.go("overrule-draft", one, { replace: true }) : send(app, one));
}

export const overruleDraft = (app, one) => overruling(one, () => send(app, one), app.home);
overruleDraft.dated = true;

// Sending stays possible, because this device does not know the others' rules.
const intentNotice = ({ needs }) => lacksIntent(needs?.own_codes) &&
  [notice("bad", t("intent.own", { first: firstDevice() })), onComputer([t("intent.command", { first: firstDevice() })])];

export function sendButton(app, one) {
  const { order, moved_names: moved } = one;
  if (moved) return button(t("review.moved.confirm", { count: moved.length }), () => redraft(app, { ...order, new_address: [...(order.new_address ?? []), ...moved] }), "wrong");
  return lacksIntent(one.needs?.own_codes) ? button(t("intent.send"), () => confirm(app, one), "quiet key") : button(t("review.send"), () => confirm(app, one), "yes key");
}

// The list of payees shows both addresses, unless only the first device knows the listed one.
const movedNotice = ({ moved_names: moved, name_taken: line, payments }) => moved && notice("bad",
  el("p", {}, t("review.moved", { count: moved.length })),
  !payments.some((paid) => paid.namesake?.status === "listed") && el("p", {}, rich("review.notice", { first: firstDevice(), text: el("bdi", {}, visible(withoutCommands(line))) })));

export const notices = (one) => [movedNotice(one), intentNotice(one), one.notices.map(withoutCommands).filter(Boolean)
  .map((line) => notice("warn", rich("review.notice", { first: firstDevice(), text: el("bdi", {}, line) })))];

export function whoApproves({ needs, deadline_ms: deadlineMs }) {
  if (!needs) return false;
  if (needs.own === "refuse") return notice("bad", t("review.rules-refuse"), " ", whyRefused(needs.own_codes));
  const count = needs.nodes - 1, others = (count === 1 ? oneOf : names)(needs.others.map(quoted));
  const { required = [], suspended = [], people_named: named = [], used_up: usedUp, or_after_ms: wait } = needs;
  const isChoice = required.length === 0 || required.length < count, line = (key, values) => el("p", {}, t(key, values));
  const people = needs.people.length < needs.people_needed ? "review.people.too-few" : "review.people";
  const lasts = nextEnd(needs.own_lasts_ms, deadlineMs);
  return notice("info",
    needs.tier && el("p", {}, rich("review.tier", { tier: el("b", {}, tierTitle(needs.tier)) })),
    usedUp && el("p", {}, budgetLine({ names: [], why: usedUp })),
    isChoice && (count > 0 ? line("review.others", { count, names: others }) : line("review.alone")),
    required.length > 0 && line("review.required", { names: names(required.map(quoted)) }),
    required.length > 0 && wait && line("review.or-after", { names: oneOf(required.map(quoted)), length: length(wait) }),
    suspended.length > 0 && line(wait ? "review.suspended.wait" : "review.suspended", { names: names(suspended.map(quoted)), length: length(wait ?? 0) }),
    needs.beyond_budget && line("review.beyond-budget", { names: names(needs.beyond_budget.map(quoted)) }),
    needs.people_needed > 0 && line(people, { count: needs.people_needed, names: names(needs.people) }),
    named.length > 0 && line("review.people.named", { names: names(named) }),
    needs.people_beyond_budget && line("review.people.beyond-budget"),
    lasts && el("p", {}, lasts),
    needs.own === "wait" && line(awaitsChain(needs.own_codes) ? "review.chain" : "review.delay"),
    needs.is_only_own && el("p", {}, el("b", {}, t("review.only-own"))));
}

// The view and the acts of an order. Only the dashboard's batches have a file.
const namesOf = (order) => (order.file ? { view: "batch-review", draft: "draft-batch", fees: "batch-fees" } : { view: "review", draft: "draft", fees: "fees" });

export const redraft = async (app, order) =>
  app.go(namesOf(order).view, { ...(await app.phone.act(namesOf(order).draft, order)), order }, { replace: true });

// An equal payment is on the network, so the owner must say that a second one is wanted.
function repeated(app, { earlier, order }) {
  const status = t(`stage.${earlier.stage}.short`);
  return {
    title: t("repeat.title"),
    lead: t("repeat.lead"),
    back: app.back,
    body: [card(payees({ ...earlier, payments: reportedPayees(earlier) }), facts([[t("repeat.started"), moment(earlier.created_ms)], [t("repeat.status"), status]]))],
    acts: [
      button(t("repeat.show"), () => app.go("payment", { wallet: order.wallet, id: earlier.id }, { replace: true })),
      earlier.kind !== "invoice" && button(t("repeat.again"), () => redraft(app, { ...order, again: true }), "no"),
    ],
  };
}

// The fees of the other speeds for the order on the screen.
let quotes = {};

export function speeds(app, one) {
  const { within: target, rate, ...order } = one.order, key = JSON.stringify(order), chosen = rate ? undefined : target;
  const fetch = async () => { quotes = { key, ...(await app.phone.act(namesOf(order).fees, order)) }; };
  const fault = app.chores.every(quotes.key === key ? 120_000 : 1_000, `fees ${key}`, fetch);
  const known = quotes.key === key ? quotes.speeds : undefined;
  const feeOf = (within) => (within === chosen ? one.fee_sats : known?.find((speed) => speed.within === within)?.fee_sats);
  const choose = (within) => redraft(app, { ...order, within }).catch(async (error) => {
    await redraft(app, one.order); // the failed draft has replaced the one on the screen
    throw error;
  });
  const options = SPEEDS.filter((within) => feeOf(within) !== undefined || (!known && !fault))
    .map((within) => [within, [t(`speed.${within}`), " ", el("small", {}, t(`speed.${within}.time`))], feeOf(within) === undefined ? "…" : money(feeOf(within))]);
  return [radios("speed", t("speed.title"), options, chosen, choose), ownRate(app, one, rate, (typed) => redraft(app, { ...one.order, rate: typed }))];
}

export async function review(app, one) {
  if (!one.payments) return repeated(app, one);
  const isInvoice = one.invoices.length > 0, doubt = isInvoice && (await clock(app, t("review.clock"), () => redraft(app, one.order)));
  const value = fiat(one.sent_sats + one.fee_sats, await price(app)), isOffline = app.connection === "down" && !app.state.desk;
  return {
    title: t("review.title"),
    back: app.back,
    body: [
      isOffline && notice("warn", t("review.offline", { first: firstDevice() })),
      doubt,
      one.paid_s > 0 && notice("bad", t(isInvoice ? "review.invoice-twice" : "review.twice", { time: moment(one.paid_s * 1000) })),
      one.earlier && notice("info", t("review.continues", { time: moment(one.earlier.created_ms), first: firstDevice() })),
      notices(one),
      warnings(one),
      card(payees(one, [one.note !== one.invoices[0]?.words && claim("spend.note", one.note), invoiceClaims(one)], one.named_by)),
      card(isInvoice || one.earlier ? facts(feeRows(one)) : speeds(app, one), facts([one.order.rate && !one.earlier && feeRows(one).at(-1), ...coinRows(one), totalRow(one)]), value && el("small", {}, value), expiry(one)),
      !doubt && whoApproves(one),
      details(el("p", { class: "soft" }, t("review.checked")), facts(detailRows(one))),
    ],
    acts: [!doubt && !isOffline && sendButton(app, one), button(t("do.cancel"), app.home, "no")],
  };
}
review.live = true;
review.dated = true;
