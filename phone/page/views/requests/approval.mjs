// A request for the owner's approval. All that decides it fits a small screen, and the buttons come after it.
import { amount, button, card, details, el, facts, field, notice } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { asker, short, until } from "../../words.mjs";
import { carry } from "./carry.mjs";
import { fundingNote } from "../wallet/channels.mjs";
import { grantNote } from "../rules/grants.mjs";
import { lockNote, withReportedHeight } from "./lock-time.mjs";
import { remember } from "../wallet/payment-facts.mjs";
import { proofApproval, typedNumber } from "./proof.mjs";
import { askedLead, awaitedRoles, whyAsked } from "./reasons.mjs";
import { isRefusedElsewhere, overruling } from "./refusing.mjs";
import { claim, detailRows, feeRows, invoiceClaims, invoicesOf, payees, precedents, requestProof, totalRow, warnings } from "./spend.mjs";
import { budgetLines, needsDevices, stillLines, tripLines } from "./still.mjs";
import { answerLines, answersTo, nextEnd } from "../wallet/timeline.mjs";
import { pendingWith } from "./waiting.mjs";
import { nameClaim } from "./who.mjs";

const follow = (app, { wallet, id }) => app.go("payment", { wallet, request: id }, { replace: true });

// Return the request if it still waits for the owner. Otherwise show what became of it.
async function waiting(app, id, isOld) {
  const one = await pendingWith(app, id);
  if (one) remember(one);
  else if (!isOld()) await follow(app, { id });
  return withReportedHeight(app, one);
}

async function approve(app, one, number) {
  const secret = await app.passkey();
  // The view is not redrawn during a tap or the passkey's prompt, so it may lack a refusal.
  const [now] = (await app.ask({ do: "find", prefix: one.id })).found;
  if (now && isRefusedElsewhere(now) && !isRefusedElsewhere(one)) {
    secret.fill?.(0);
    return app.go("approval", { id: one.id }, { replace: true });
  }
  await app.phone.ask({ do: "answer", id: one.id, yes: true, number }, secret);
  app.chores.reset();
  return follow(app, one);
}

// A node freezes all its wallets, which its owner can undo. The next view offers to freeze all nodes, which nobody can undo.
async function freeze(app, wallet) {
  if (app.state.role === "node") await app.ask({ do: "freeze", wallet: "" });
  await app.go("frozen", { wallet }, { replace: true });
}

export const freezing = (app, wallet) => button(t("payment.freeze"), () => freeze(app, wallet), "wrong");

function requesterSays(one) {
  const { note, origin } = one.requester_says ?? {}, program = /^(app|token) /.test(origin) && origin;
  const hasClaims = note || program || (one.payments.length === 1 && nameClaim(one.payments[0])) || invoicesOf(one).some((invoice) => invoice.words || invoice.issuer);
  return hasClaims && [claim("approval.origin", program), claim("spend.note", note), invoiceClaims(one), el("p", { class: "unverified" }, t(invoicesOf(one).length > 0 ? "approval.unverified.invoice" : "approval.unverified", { name: asker(one.client) }))];
}

function progress(answers) {
  const still = stillLines(answers);
  return still ? [...still, ...answerLines(answers, undefined, false)] : [t("approval.needed", { count: answers.nodes_needed }), ...answerLines(answers)];
}

// Who else must sign, and why, unless the lead has said why.
function demands(app, one, answers) {
  const signers = one.awaited_roles ? [awaitedRoles(one)] : tripLines(answers);
  return [...signers, ...budgetLines(answers, app.state.name)];
}

function more(app, one, answers) {
  const says = one.requester_says ?? {};
  return details(
    one.payments.length === 1 && nameClaim(one.payments[0]),
    claim("spend.note", says.note),
    invoiceClaims(one),
    claim("approval.origin", says.origin),
    facts([
      [t("who.new.payee"), one.payments.some((paid) => paid.status === "new") && t("who.new.why")],
      totalRow(one),
      ...detailRows(one),
      [t("offer.signer"), one.channel_payment?.offer_id && el("code", {}, one.channel_payment.signer)],
      [t("approval.why"), whyAsked(one).map((line) => el("div", {}, line))],
      [t("approval.answers"), answers && progress(answers).map((line) => el("div", {}, line))],
      [t("approval.time-left"), until(one.expires_at_ms)],
      [t("payment.request"), el("code", {}, short(one.id))],
    ]),
    !one.channel_payment && needsDevices(answers) && carry(app, one.id),
  );
}

// Compare the payees with the rescue addresses of this device's own policy. A treasurer's device has no policy.
async function rescueCheck(app, one) {
  const { wallets } = await app.ask({ do: "status" });
  const addresses = wallets.find(({ name }) => name === one.wallet)?.rescue ?? [];
  const isRescue = one.payments.length > 0 && one.payments.every(({ to }) => addresses.includes(to));
  return {
    payments: one.payments.map((paid) => ({ ...paid, is_rescue: isRescue })),
    warning: app.state.rescuer && !isRescue && notice("bad", t(addresses.length > 0 ? "rescue.other" : "rescue.unchecked")),
  };
}

export async function approval(app, { id }, isOld) {
  const one = await waiting(app, id, isOld);
  if (!one) return undefined;
  const wrong = async () => {
    await app.ask({ do: "answer", id, yes: false }).catch(() => {}); // the request may have just ended; freeze anyway
    await freeze(app, one.wallet);
  };
  if (one.proof) return proofApproval(app, one, wrong);
  const answers = await answersTo(app, one);
  const { payments, warning } = await rescueCheck(app, one);
  const lasts = nextEnd(answers?.ends?.next_lasts_ms, one.expires_at_ms);
  const step = one.number ? "number" : isRefusedElsewhere(one) && "overrule";
  const look = `${isRefusedElsewhere(one) ? "no" : "yes"} whole`;
  const terms = [demands(app, one, answers).map((line) => el("small", {}, line)), lasts && el("small", {}, lasts), await grantNote(app, one)];
  // What has changed in a batch must be on the first screen, so the rest follows it, and a short line announces any warning.
  const leadsWithPayees = payments.length > 1 && payments.some((paid) => paid.attention), cautions = warnings(one);
  return {
    title: t(one.is_own ? "approval.title.own" : "approval.title", { name: asker(one.client) }),
    lead: !leadsWithPayees && askedLead(one),
    back: app.home,
    small: true,
    body: [
      app.isCutOff && notice("warn", t("line.answer-kept")),
      warning,
      leadsWithPayees ? cautions && notice("bad", precedents(one).join(" · ") || t("approval.warning-below")) : cautions,
      await fundingNote(app, one),
      !leadsWithPayees && terms,
      card(payees({ ...one, payments }, requesterSays(one)), requestProof(one), facts(feeRows(one)), lockNote(one),
        el("p", { class: "match" }, el("small", {}, t("approval.match-words")), " ", el("b", {}, one.match_words))),
      leadsWithPayees && el("div", { class: "stack" }, cautions, el("small", {}, askedLead(one)), terms),
      more(app, one, answers),
    ],
    acts: [
      step ? button(t("do.approve"), () => app.go(step, { id }, { replace: true }), look) : button(t("do.approve"), () => approve(app, one), `${look} key`),
      button(t("do.refuse"), async () => { await app.ask({ do: "answer", id: one.id, yes: false }); await follow(app, one); }, "no"),
      button(t("approval.wrong"), wrong, "wrong"),
    ],
  };
}
approval.live = true;
approval.dated = true;

export async function overrule(app, { id }, isOld) {
  const one = await waiting(app, id, isOld);
  return one && overruling(one, () => approve(app, one), () => app.go("approval", { id }, { replace: true }));
}
overrule.dated = true;

// If the policy requires it, the owner types a number from the requesting device, which shows that they saw both screens.
export async function number(app, { id }, isOld) {
  const one = await waiting(app, id, isOld);
  if (!one) return undefined;
  const yes = async () => approve(app, one, typedNumber()).catch((error) => {
    throw error.code === "command-not-applicable" ? new Failure(t("number.wrong"), { field: "number" }) : error;
  });
  return {
    title: t("number.title"),
    lead: t("number.lead"),
    back: () => app.go("approval", { id }, { replace: true }),
    body: [warnings(one), card(amount(one.sent_sats), one.payments.length > 1 && el("p", { class: "soft" }, t("spend.payees", { count: one.payments.length })),
      field("number", t("number.label"), t("number.hint"), { inputmode: "numeric", maxlength: 7, placeholder: "000 000" }))],
    acts: [button(t("do.approve"), yes, "yes key")],
  };
}
number.live = true;
number.dated = true;
