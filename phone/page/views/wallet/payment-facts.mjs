// Collects what is known of one payment: this device's signing request, and the first device's payment and history entry.
import { asker } from "../../words.mjs";
import { holdings } from "./balance.mjs";
import { stagesOf } from "./stages.mjs";
import { answersIn, answersTo } from "./timeline.mjs";
import { pendingWith } from "../requests/waiting.mjs";
import { reportedPayees } from "../requests/who.mjs";

// The last details shown of each request, because a node keeps few once a request has ended.
const requests = new Map();

// The first device's last answer about each payment, so that the view never waits for it.
const payments = new Map();

// The invoice and the fee of each payment through channels, which the answer about a payment cannot hold.
const invoices = new Map();

// A wait that has ended is absent from a later reply.
export const remember = (request) =>
  requests.set(request.id, { ...requests.get(request.id), ...(request.state && { awaited_roles: undefined, awaited_nodes: undefined }), ...request });

export const forgetPayment = (id) => payments.delete(id);

async function requestOf(app, id) {
  const [found] = id ? (await app.ask({ do: "find", prefix: id })).found : [];
  if (found) remember(found);
  return found && requests.get(id);
}

function idIn(held, request, txid) {
  const isIt = (one) => (request && one.request_id === request.id) || (txid && one.attempts.some((attempt) => attempt.txid === txid));
  return [...held.payments, ...held.earlier].find(isIt)?.id || held.history.find((one) => txid && one.txid === txid)?.payment;
}

// A payment is fetched by itself, with more details, and also with the history, which is stored.
function newest(id, held) {
  const fetched = payments.get(id), listed = [...held.payments, ...held.earlier].find((one) => one.id === id);
  return listed && (!fetched || (held.at_ms > fetched.at_ms && listed.stage !== fetched.stage)) ? listed : fetched;
}

// `id` names a payment, `request` a signing request and `txid` a transaction. Any one of them finds the others.
async function sources(app, args) {
  let request = await requestOf(app, args.request);
  const wallet = args.wallet ?? request?.wallet, txid = args.txid ?? request?.txid;
  if (!wallet) return {};
  const held = await holdings(app, wallet, args.id ? 30_000 : 3_000);
  const id = args.id || request?.paymentId || idIn(held, request, txid);
  const fetch = async () => {
    const found = await app.phone.act("payment", { wallet, payment: id });
    const hasMoved = found.status !== payments.get(id)?.status;
    payments.set(id, { ...found, at_ms: Date.now() });
    if (hasMoved) app.chores.reset(); // the balance and the history have changed too
  };
  const fault = id ? app.chores.every(2_000, `payment ${id}`, fetch) : held.fault;
  const payment = newest(id, held);
  request = (payment?.request_id && (await requestOf(app, payment.request_id))) || request || [...requests.values()].findLast((one) => id && one.paymentId === id);
  if (request && id) remember({ id: request.id, paymentId: id });
  return { wallet, id, request, payment, fault, entry: held.history.find((one) => one.txid === (payment?.txid ?? txid)) };
}

// What this device parsed counts before what the first device says, unless the request is for a cancellation.
function contents({ request, payment, entry }) {
  if (request?.payments && (request.payments.length > 0 || !payment)) {
    return { sats: request.sent_sats, feeSats: payment?.fee_sats || request.fee_sats, paid: request.payments, note: request.requester_says?.note };
  }
  if (payment) return { sats: payment.sent_sats, feeSats: payment.fee_sats, paid: reportedPayees(payment), note: payment.note };
  if (!entry) return { paid: [] };
  const feeSats = entry.sats < 0 ? entry.fee_sats ?? 0 : 0;
  return { sats: Math.abs(entry.sats) - feeSats, feeSats, paid: [], note: entry.note };
}

function invoiceOf(app, { wallet, id, payment }) {
  const fetch = async () => invoices.set(id, await app.phone.act("channel-payment", { wallet, holder: wallet, payment: id }));
  if (app.state.desk && payment?.channel) app.chores.every(60_000, `invoice ${id} ${payment.status} ${payment.final}`, fetch);
  return invoices.get(id);
}

export async function paymentFacts(app, args) {
  const found = await sources(app, args), { request, payment, entry } = found, report = payment ?? entry;
  const isAsked = Boolean(request && (await pendingWith(app, request.id)));
  const isLive = ["open", "may-be-signed"].includes(request?.state), paying = payment?.attempts.filter((one) => one.role !== "cancel") ?? [];
  const reported = payment?.approvals.length > 0 && answersIn(payment);
  // A report from before the signature lacks the last approval, which may be the one that the rules demand.
  const isBehind = request?.state === "final" && payment?.status === "awaiting_approval" && payment.request_id === request.id;
  const [stage = report?.stage, ownStage] = await stagesOf(app, request ? [{ report, request, isAsked }, { request, isAsked }] : []);
  // The answers to a higher fee or a cancellation that is no longer asked for are not the payment's.
  const isSigned = paying.some((one) => one.signed), isSettled = !isLive || payment?.reason === "refused" || (isSigned && !payment.request_id);
  return {
    ...found,
    ...contents(found),
    isAsked,
    isByChannel: Boolean(request?.channel_payment || request?.payment_progress || request?.state === "booked" || payment?.channel),
    invoice: invoiceOf(app, found),
    isLive,
    stage,
    ownStage,
    answers: isBehind || (isLive && app.isCutOff) ? undefined : (isSettled && reported) || (request && (await answersTo(app, request))) || reported,
    asker: payment?.device || (request && asker(request.client)),
    createdMs: payment?.created_ms,
    deadlineMs: payment?.deadline_ms ?? request?.expires_at_ms,
    isSigned,
    isSent: paying.some((one) => one.broadcast),
    confirmations: payment?.confirmations ?? 0,
    confirmedMs: entry?.height > 0 && (!payment || payment.confirmations > 0) && entry.time * 1000,
    txid: payment?.txid || entry?.txid,
  };
}
