// A request to sign a text: its approval, and what has become of it. The buttons come after the whole text.
import { button, card, el, facts, field, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { asker, short, until } from "../../words.mjs";
import { carry } from "./carry.mjs";
import { obstacles } from "../settings/devices.mjs";
import { provenAddresses, wholeText } from "./proof-text.mjs";
import { isRefusedElsewhere } from "./refusing.mjs";
import { claim, warnings } from "./spend.mjs";
import { stagesOf } from "../wallet/stages.mjs";
import { needsDevices, stillLines } from "./still.mjs";
import { answerLines, answersTo, nextEnd } from "../wallet/timeline.mjs";
import { pendingWith } from "./waiting.mjs";

const STAGES = {
  asked: "asked", approved: "approved", "sign-again": "sign-again", signed: "signed", ended: "ended",
  "refused-here": "refused", "rules-refuse": "rules-refuse", blocked: "blocked",
};

// The last details shown of each proof, because a node keeps few once a request has ended.
const shown = new Map();

const follow = (app, id) => app.go("proof", { id }, { replace: true });

const contents = (one) => card(
  facts([[t("text-proof.by"), asker(one.client)], [t("spend.wallet"), one.wallet]]),
  provenAddresses(one.proof),
  wholeText(one.proof),
  claim("spend.note", one.requester_says?.note),
  el("p", { class: "match" }, el("small", {}, t("approval.match-words")), " ", el("b", {}, one.match_words)));

function standing(one, answers) {
  const isOpen = ["open", "may-be-signed"].includes(one.state), still = isOpen && stillLines(answers);
  const lines = answers ? [...(still || []), ...answerLines(answers, undefined, isOpen && !still)] : [];
  return facts([
    [t("approval.answers"), lines.length > 0 && lines.map((line) => el("div", {}, line))],
    [t("approval.time-left"), isOpen && until(one.expires_at_ms)],
    [t("payment.request"), el("code", {}, short(one.id))],
  ]);
}

const needsOwnLook = (one) => one.number || isRefusedElsewhere(one) || one.approvals?.refused.length > 0;

// The other requests with this text that wait for the owner, as the parts of a proof of reserves do.
async function otherParts(app, one) {
  const parts = await Promise.all(one.proof.same_text.slice(0, 19).map((id) => pendingWith(app, id)));
  return parts.filter((part) => part && !needsOwnLook(part));
}

const partsCard = (parts) => parts.length > 0 && card(
  el("p", {}, t("text-proof.parts", { count: parts.length })),
  parts.map((part) => el("div", {}, el("small", {}, t("text-proof.part", { id: short(part.id), words: part.match_words })), provenAddresses(part.proof))));

export function typedNumber() {
  const digits = typed("number").replace(/\D/g, "");
  if (digits.length !== 6) throw new Failure(t("number.incomplete"), { field: "number" });
  return digits;
}

// The dashboard's secret works for one act, and a phone's is wiped by each.
async function send(app, ids, number, secret) {
  if (app.state.desk && ids.length > 1) return void (await app.phone.act("approve-proofs", { ids, secret }));
  for (const id of ids) await app.phone.ask({ do: "answer", id, yes: true, number }, secret.slice());
}

async function approve(app, all) {
  const [one] = all, number = one.number ? typedNumber() : undefined;
  if (isRefusedElsewhere(one) && !document.getElementById("sure").checked) throw new Failure(t("overrule.unsure"));
  const secret = await app.passkey();
  try {
    // The view is not redrawn during the passkey's prompt, so it may lack a refusal.
    const current = await Promise.all(all.map(({ id }) => pendingWith(app, id)));
    if (current.some((now, at) => now && isRefusedElsewhere(now) && !isRefusedElsewhere(all[at]))) return await app.again();
    await send(app, all.filter((_, at) => current[at]).map(({ id }) => id), number, secret);
  } catch (error) {
    throw number && error.code === "command-not-applicable" ? new Failure(t("text-proof.number.wrong"), { field: "number" }) : error;
  } finally {
    secret.fill?.(0);
  }
  return follow(app, one.id);
}

async function refuse(app, all) {
  for (const { id } of all) await app.ask({ do: "answer", id, yes: false });
  await follow(app, all[0].id);
}

// `wrong` refuses the request and freezes the wallet.
export async function proofApproval(app, one, wrong) {
  shown.set(one.id, one);
  const answers = await answersTo(app, one), parts = needsOwnLook(one) ? [] : await otherParts(app, one), all = [one, ...parts];
  const lasts = nextEnd(answers?.ends?.next_lasts_ms, one.expires_at_ms), count = all.length;
  return {
    title: t("text-proof.title", { name: asker(one.client) }),
    lead: t("text-proof.lead"),
    back: app.home,
    small: true,
    body: [
      app.isCutOff && notice("warn", t("line.answer-kept")),
      warnings(one),
      contents(one),
      partsCard(parts),
      standing(one, answers),
      lasts && el("small", {}, lasts),
      notice("warn", t("text-proof.caution")),
      one.number && field("number", t("number.label"), t("text-proof.number"), { inputmode: "numeric", maxlength: 7, placeholder: "000 000" }),
      isRefusedElsewhere(one) && el("label", { class: "choice" }, el("input", { type: "checkbox", id: "sure" }), el("span", {}, t("overrule.sure"))),
    ],
    acts: [
      count > 1 && button(t("text-proof.approve-all", { count }), () => approve(app, all), "yes whole key"),
      count > 1 ? button(t("text-proof.approve-one"), () => approve(app, [one]), "no whole key") : button(t("do.approve"), () => approve(app, all), "yes whole key"),
      button(count > 1 ? t("text-proof.refuse-all", { count }) : t("do.refuse"), () => refuse(app, all), "no"),
      button(t("approval.wrong"), wrong, "wrong"),
    ],
  };
}

export async function proof(app, { id }) {
  const [[found], asked] = await Promise.all([app.ask({ do: "find", prefix: id }).then((reply) => reply.found), pendingWith(app, id)]);
  const one = found && { ...shown.get(id), ...found };
  if (one) shown.set(id, one);
  const [own = "ended"] = await stagesOf(app, one ? [{ request: one, isAsked: Boolean(asked) }] : []);
  const stage = STAGES[own] ?? "waiting", answers = found && (await answersTo(app, found));
  const isOpen = ["approved", "waiting"].includes(stage), signAgain = async () => { await app.proven({ do: "lend" }); await app.again(); };
  return {
    title: t(`text-proof.is.${stage}`),
    lead: t(`text-proof.is.${stage}.lead`),
    back: app.home,
    body: [
      isOpen && (await obstacles(app)),
      isOpen && app.isCutOff && notice("warn", t("payment.offline")),
      stage === "approved" && app.state.role === "node" && !app.state.desk && notice("wait", t(one.proof?.addresses.length > 1 ? "text-proof.keep-open" : "payment.keep-open")),
      one?.proof && contents(one),
      one && standing(one, answers),
      isOpen && needsDevices(answers) && carry(app, id),
    ],
    acts: [
      asked && button(t("payment.review"), () => app.go("approval", { id }, { replace: true }), "yes"),
      stage === "sign-again" && !asked && button(t("payment.sign-again"), signAgain, "yes key"),
      isOpen && one.state === "open" && button(t("payment.refuse"), () => refuse(app, [one]), "no"),
      button(t("do.done"), app.home, asked ? "no" : ""),
    ],
  };
}
proof.live = true;
proof.polls = true;
