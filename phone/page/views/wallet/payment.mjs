// One payment or deposit: what has happened to the money, its timeline, and what the owner can do next.
import { fiat, hideable, price } from "../../amounts.mjs";
import { amount, button, command, details, el, facts, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { firstDevice, moment, names, oneOf, quoted, remaining, short } from "../../words.mjs";
import { alarmBanner } from "../requests/alarm.mjs";
import { freezing } from "../requests/approval.mjs";
import { carry } from "../requests/carry.mjs";
import { obstacles } from "../settings/devices.mjs";
import { invoiceLines } from "./lightning.mjs";
import { paymentFacts } from "./payment-facts.mjs";
import { awaitedRoles, lacksIntent, whyNoView, whyOthersRefused, whyRefused } from "../requests/reasons.mjs";
import { cancelRefused } from "../requests/refusing.mjs";
import { hasThawed, sendAgainButton, speedUp } from "./replace.mjs";
import { claim, feeRows, invoiceClaims, payeeTexts, requestProof } from "../requests/spend.mjs";
import { hasStopped, isRefusedByOwner, isRefusedHere, toneOf } from "./stages.mjs";
import { deviceActs, needsDevices, stillLines, stillOf } from "../requests/still.mjs";
import { onComputer } from "../technical.mjs";
import { NO_ANSWERS, answerLines, timeline } from "./timeline.mjs";
import { payeeLines, payeeList } from "../requests/who.mjs";

const ALERTS = { disputed: "bad", "still-payable": "warn", held: "warn", "refused-here": "warn", "rules-refuse": "warn", "swap-refund-due": "warn" };

const isOthersTurn = (one) => ["waiting", "approved", "replacing"].includes(one.stage);
const maySignWithout = (one) => ["refused-here", "rules-refuse"].includes(one.stage);

// That a request has stopped is only the word of others, who can refuse now and sign later.
const offersFreeze = (one) => maySignWithout(one) || (hasStopped(one.stage) && one.request && isRefusedByOwner(one.request));

const isReported = ({ stage, ownStage, request }) => !request || request.payment_progress || stage !== ownStage;

// A payment through channels often needs every member.
const needsAll = ({ isByChannel, answers }, missing) => isByChannel && answers.approved.length + missing.length <= answers.nodes_needed;

const switchOn = (away) => away.length > 0 && t("payment.away", { names: names(away.map(quoted)), count: away.length });

// The rules wait for a device that is not connected, as an air-gapped signer never is.
const awaitsAbsent = ({ request, payment }) =>
  (payment?.approvals ?? []).some((said) => said.reach === "unreachable" && request?.awaited_nodes?.includes(said.node));

const mustBeCarried = ({ request, answers }) => request && stillOf(answers)?.acts.some((act) => act.kind === "carry");

const carrying = (app, one) => one.isLive && !one.isByChannel && needsDevices(one.answers) && carry(app, one.request.id);

// Who must do what. A device that is off is named only if those that are on cannot do its part.
function whoActs(app, one) {
  const { answers, request } = one, still = stillOf(answers), lines = stillLines(answers);
  const off = (one.payment?.approvals ?? []).filter((said) => !said.approver && said.reach === "unreachable").map((said) => said.node);
  if (lines) {
    const lacking = (still ? deviceActs(still) : []).filter((act) => !["connect", "carry"].includes(act.kind) && act.names.filter((name) => !off.includes(name)).length < act.count);
    const away = off.filter((name) => name !== app.state.name && lacking.some((act) => act.names.includes(name)));
    return [...lines, switchOn(away), one.deadlineMs > Date.now() && t("still.until", { time: moment(one.deadlineMs) })];
  }
  const missing = [...(answers?.missing ?? []), ...(answers?.unknown ?? [])].filter((name) => name !== app.state.name);
  const people = missing.filter((name) => answers.people.includes(name));
  return [
    missing.length > 0 && t("payment.ask-them", { names: people.length ? names(people) : (needsAll(one, missing) ? names : oneOf)(missing.map(quoted)) }),
    switchOn(off.filter((name) => missing.includes(name))),
  ];
}

// A payment through channels can have no intent, so a terminal would not help it.
function wantsIntent({ stage, payment, isByChannel }) {
  const refusals = stage === "refused" && !isByChannel ? payment.approvals.filter((said) => said.decision === "refuse") : [];
  return refusals.length > 0 && refusals.every((said) => lacksIntent(said.codes));
}

// Promise that further approvals send it only if some are missing, and no delay runs.
function stageLead({ stage, answers, request }) {
  if (stage === "asked" && request.asked_because?.[0]?.why === "locked") return "payment.locked";
  if (stage === "refused" && answers?.following?.length > 0 && answers.refused.length > 0) return "payment.refused-on";
  const still = stage === "approved" && stillOf(answers);
  if (!still || (!still.delay_ends_ms && still.acts.some((act) => ["approve", "owner"].includes(act.kind)))) return `stage.${stage}.lead`;
  return still.acts.length === 0 && still.delay_ends_ms ? "payment.only-delay" : "stage.waiting.lead";
}

function nextStep(app, one) {
  const { request } = one;
  if (maySignWithout(one)) return [one.stage === "rules-refuse" && whyRefused(request.codes), one.payment?.device !== app.state.name && t("payment.may-freeze")];
  if (one.stage === "refused") return [whyOthersRefused(one.payment.approvals)];
  if (one.stage === "delayed") return [request.wait_ms > 0 && t("payment.delay-left", { length: remaining(request.wait_ms) })];
  if (one.stage === "no-view") return whyNoView(request.codes);
  if (!isOthersTurn(one)) return [];
  return [
    !app.isCutOff && request?.said && request.kept_by.length === 0 && t("payment.undelivered"),
    ...whoActs(app, one),
    awaitedRoles(request),
    one.stage === "approved" && app.state.role === "node" && !app.state.desk && (awaitsAbsent(one) ? t("payment.approve-after") : !app.isCutOff && t("payment.keep-open")),
  ];
}

// A payment that was given up stays valid for whoever holds its signatures, until its coins are spent.
function mayStillConfirm({ stage, payment, request, isLive, isSigned }) {
  const isOpenHere = isLive && ["withdrawn", "failed"].includes(payment?.status) && !payment.channel;
  if (toneOf(stage) !== "stopped" || !(payment?.can_be_mined || isOpenHere)) return false;
  return t(request?.state === "final" || isSigned ? "payment.was-signed" : "payment.not-final");
}

// Refusing a higher fee or a cancellation leaves the signed payment as it is.
function refusedChange({ payment, request, isSigned }) {
  const change = isSigned && payment.attempts.at(-1);
  if (!change || change.signed) return false;
  const isMine = request?.txid === change.txid && isRefusedByOwner(request);
  const who = isMine ? t("payment.change-refused.you") : change.refused_by.length > 0 && names(change.refused_by.map(quoted));
  return who && notice("info", t(`payment.change-refused.${change.role === "cancel" ? "cancel" : "bump"}`, { who }));
}

const changeWaits = ({ state }, { stage, request }) =>
  (stage === "cancelling" ? "payment.cancel-waits" : request && isRefusedHere(request) ? "payment.bump-waits.others" : state.desk ? "desk.bump-waits" : "payment.bump-waits");

// A refusal or a cancellation stops a payment only at the devices that have it.
function receipts(key, confirmed = [], unconfirmed = []) {
  const lines = [
    confirmed.length > 0 && t(`${key}.confirmed`, { names: names(confirmed.map(quoted)) }),
    unconfirmed.length > 0 && t(confirmed.length > 0 ? "payment.others-unconfirmed" : `${key}.unconfirmed`, { names: names(unconfirmed.map(quoted)) }),
  ].filter(Boolean);
  return lines.length > 0 && notice(unconfirmed.length > 0 ? "wait" : "info", lines.join(" "));
}

// A treasurer's request has the receipts beside its reply, and a node's among the approvals.
function refusalReceipts(request) {
  if (!request || request.state === "final") return false;
  if (request.said === false) return receipts("payment.refusal", request.kept_by, request.unconfirmed);
  return receipts("payment.refusal", request.approvals?.refusal_confirmed, request.approvals?.refusal_unconfirmed);
}

const confirmations = ({ request, payment }) =>
  [refusalReceipts(request), receipts("payment.withdrawal", payment?.withdrawal?.confirmed, payment?.withdrawal?.unconfirmed)];

function summary(one, value) {
  const tone = toneOf(one.stage);
  return one.sats !== undefined && el("section", { class: `card summary ${tone}` },
    one.sats > 0 && amount(one.sats, { sign: tone === "in" ? "+" : "", mayHide: true }),
    value && tone !== "stopped" && el("small", {}, value),
    one.paid.length > 1 ? payeeList(one.paid, { sum: hideable, isFolded: true }) : one.paid.map(onlyPayee),
    claim("spend.note", one.note),
    !one.payment && claim("spend.label", one.entry?.label),
    payeeTexts(one.payment?.payee_texts, one.invoice?.words),
    one.isByChannel && one.request && [invoiceClaims(one.request), requestProof(one.request), one.request.channel_payment && tone !== "stopped" && facts(feeRows(one.request))],
    !one.request?.channel_payment && one.invoice && invoiceLines(one.invoice, tone),
    !one.isByChannel && facts([[t("spend.fee"), one.feeSats > 0 && tone !== "stopped" && one.stage !== "cancelling" && hideable(one.feeSats)], cancellationFee(one)]),
    toneOf(one.stage) === "open" && one.isLive && el("p", { class: "match" }, el("small", {}, t("payment.match-words")), " ", el("b", {}, one.request.match_words)));
}

const onlyPayee = (paid) => payeeLines(/^offer:[0-9a-f]{64}$/.test(paid.unverified_name) ? { ...paid, unverified_name: "" } : paid, { sum: hideable });

function cancellationFee({ stage, payment }) {
  const attempt = ["cancelling", "cancelled"].includes(stage) && payment.attempts.findLast((one) => one.role === "cancel");
  return [t("cancel.fee"), attempt && hideable(attempt.fee_sats)];
}

export const numberCard = (number) =>
  el("p", { class: "number" }, el("small", {}, t("payment.number")), " ", el("code", {}, number.replace(/^(\d{3})/, "$1\u202f")));

function more(app, one) {
  const { request, txid } = one, mayRefuse = request?.state === "open" && !isRefusedHere(request) && !one.isAsked;
  return details(
    facts([
      [t("spend.total"), !one.isByChannel && toneOf(one.stage) === "out" && one.feeSats > 0 && hideable(one.sats + one.feeSats)],
      [t("spend.wallet"), one.wallet],
      [t("payment.txid"), txid && el("code", {}, txid)],
      [t("payment.receipt"), one.payment?.invoice?.preimage && el("code", {}, one.payment.invoice.preimage)],
      [t("payment.id"), one.id && el("code", {}, one.id.slice(0, 12))],
      [t("payment.request"), request && el("code", {}, short(request.id))],
    ]),
    !awaitsAbsent(one) && !mustBeCarried(one) && carrying(app, one),
    mayRefuse && button(t("payment.refuse"), async () => { await app.ask({ do: "answer", id: request.id, yes: false }); await app.again(); }, "no"),
  );
}

function acts(app, one) {
  const { wallet, id, payment } = one;
  const cancel = async () => app.go("cancel", await app.phone.act("draft-cancel", { wallet, payment: id }));
  const signAgain = async () => { await app.proven({ do: "lend" }); await app.again(); };
  const first = [
    one.isStuck && sendAgainButton(app, one),
    one.isAsked && button(t("payment.review"), () => app.go("approval", { id: one.request.id }, { replace: true }), "yes"),
    one.stage === "sign-again" && !one.isAsked && button(t("payment.sign-again"), signAgain, "yes key"),
  ].filter(Boolean);
  const isShared = one.request?.may_cancel && payment?.status === "awaiting_approval" && ["pay", "invoice"].includes(payment.kind);
  const changes = [
    payment?.can_bump && button(t("bump.button"), () => speedUp(app, wallet, id), "no"),
    payment?.can_cancel ? button(t("cancel.button"), cancel, "no") : isShared && button(t("cancel.button"), () => cancelRefused(app, one.request), "no"),
  ].filter(Boolean);
  return [...first, changes.length > 0 && el("div", { class: "side-by-side" }, changes), button(t("do.done"), app.home, first.length ? "no" : "")];
}

const freezeButton = (app, { wallet, request, isThawed }) => (request.codes.includes("policy-frozen") && !isThawed
  ? button(t("payment.freeze-others"), () => app.go("frozen", { wallet }), "wrong")
  : freezing(app, wallet));

async function alarmOf(app, { request, txid }) {
  const { alarms } = await app.phone.act("alarms");
  const found = alarms.find((one) => one.txid === (txid ?? request?.txid));
  return found && alarmBanner(app, found);
}

const unknown = (app, { fault, id }) => ({
  title: t(id && !fault ? "payment.loading" : "payment.unknown"),
  lead: !id && t("payment.unknown.lead"),
  back: app.back,
  body: [fault && notice("warn", fault)],
  acts: [button(t("do.done"), app.home)],
});

export async function payment(app, args, isOld) {
  const one = await paymentFacts(app, args), { stage } = one;
  if (one.request?.proof) return void (isOld() || (await app.go("proof", { id: one.request.id }, { replace: true })));
  if (!stage) return unknown(app, one);
  one.isThawed = await hasThawed(app, one.request);
  one.isStuck = one.isThawed && one.payment?.status === "awaiting_approval";
  // A fee bump or a cancellation of a signed payment needs approvals of its own.
  const awaitsChange = one.payment?.request_id && one.isSigned && !hasStopped(stage), alarm = await alarmOf(app, one);
  const leadKey = alarm ? "alarm.lead" : awaitsChange && stage !== "cancelling" ? "payment.bump.lead" : wantsIntent(one) ? "intent.refused" : stageLead(one);
  const lead = [t(leadKey, { first: firstDevice(), refusers: names((one.answers?.refused ?? []).map(quoted)) }), ...nextStep(app, one)].filter(Boolean).join(" ");
  const isElsewhere = one.payment?.can_cancel === false && stage === "broadcast", caveat = mayStillConfirm(one);
  return {
    title: t(`stage.${stage}.title`),
    back: app.back,
    body: [
      alarm,
      app.isCutOff && (one.isLive || maySignWithout(one)) && notice("warn", t("payment.offline")),
      ALERTS[stage] ? notice(ALERTS[stage], lead) : el("p", { class: "lead" }, lead),
      refusedChange(one),
      one.isStuck && notice("info", t("resend.advice")),
      (one.isLive || one.payment?.request_id) && toneOf(stage) !== "stopped" && (await obstacles(app)),
      confirmations(one),
      wantsIntent(one) && onComputer([t("intent.command", { first: firstDevice() })]),
      (awaitsAbsent(one) || mustBeCarried(one)) && carrying(app, one),
      offersFreeze(one) && freezeButton(app, one),
      awaitsChange && notice("wait", [t(changeWaits(app, one)), ...stillLines(one.answers) ?? answerLines(one.answers || NO_ANSWERS)].map((line) => el("p", {}, line))),
      one.fault && (one.payment || one.entry) && notice("warn", t(one.id && !one.payment ? "payment.partial" : "history.old", { first: firstDevice() }), " ", one.fault),
      one.payment?.number && (isOthersTurn(one) || awaitsChange) && numberCard(one.payment.number),
      summary(one, one.sats > 0 && fiat(one.sats, await price(app))),
      timeline(awaitsChange ? { ...one, answers: undefined } : one),
      caveat && el("small", {}, caveat),
      isElsewhere && el("small", {}, t("payment.elsewhere", { name: one.payment.device ? quoted(one.payment.device) : firstDevice() })),
      isReported(one) && !app.state.desk && el("small", {}, t("payment.reported", { first: firstDevice() })),
      isOthersTurn(one) && one.request && (mustBeCarried(one)
        ? command(`assent offline carry ${one.request.id.slice(0, 16)} --out FOLDER`, t("still.carry.how"))
        : command(`assent approve ${one.request.id.slice(0, 16)}`, t("payment.approve-there"))),
      more(app, one),
    ],
    acts: acts(app, one),
  };
}
payment.live = true;
payment.polls = true;
