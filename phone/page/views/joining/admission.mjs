// Joining a running cluster as an approver or a node: the offer, the codes, a node's terms, and the wait for the others' approval.
import { address, button, card, details, el, facts, folded, notice, show } from "../../dom.mjs";
import { make, unlock } from "../../passkey.mjs";
import { hasWrongPin } from "../../runtime/route.mjs";
import { t } from "../../text.mjs";
import { coins, names, sentence, short } from "../../words.mjs";
import { approvers } from "./approvers.mjs";
import { remindOfSheets } from "../settings/backup.mjs";
import { addressWarning, admissionSteps, codes, explained, forgetLink, waitingView } from "./joining.mjs";
import { edit } from "../settings/membership.mjs";
import { firstPaper, missedPaper } from "./paper.mjs";
import { prose } from "./plan.mjs";
import { byPhrase } from "./rewrap.mjs";
import { rulesInWords } from "../rules/rule-words.mjs";
import { accepted, terms, unreviewed } from "../settings/shares.mjs";

const ended = (text) => show({
  name: "not-admitted",
  title: t("admit.ended.title"),
  body: [notice("bad", text), el("p", {}, t("admit.ended.next"))],
  acts: [button(t("do.continue"), () => location.replace(location.pathname))],
});

const refuse = (app, text) => async () => {
  await app.phone.act("differ");
  ended(text);
};

const waitsAlready = (app) => notice("bad", t("admit.waits-already", { name: app.state.name }));

export function toWaiting(app, args = {}) {
  forgetLink();
  return app.go("admission", args, { replace: true });
}

const keepWaiting = (app) => button(t("admit.keep-waiting"), () => toWaiting(app));

// A waiting phone has opened the invitation to a new wallet.
export function otherWallet(app) {
  const giveUp = async () => {
    await app.phone.act("give-up", { secret: await unlock(app.state.passkey) });
    await app.known();
    await app.go("join", {}, { replace: true });
  };
  return {
    title: t("admit.other-wallet"),
    body: [waitsAlready(app)],
    acts: [keepWaiting(app), button(t("admit.stop-waiting"), giveUp, "no key"), byPhrase(app)],
  };
}

export function offered(app, link, { network, host, offer }) {
  const steps = admissionSteps(offer.kind), isNew = app.state.stage === "new";
  const answer = (secret) => () => {
    waitingView("admitting", t("admit.waiting-for", { name: host }), t("admit.keep-open"), steps.code);
    app.phone.act("admit", { link, secret }).then((found) => compare(app, { ...found, steps })).catch((error) => ended(explained(error)));
  };
  const resume = async () => {
    const secret = await unlock(app.state.passkey);
    await missedPaper(app, { secret, step: steps.paper, network }, answer(secret));
  };
  const create = async () => {
    const { passkey, secret } = await make(offer.name);
    const { words } = await app.phone.act("create", { secret: secret.slice(), passkey, name: offer.name, role: offer.kind });
    await app.known();
    firstPaper(app, { words, secret, step: steps.paper, network }, answer(secret));
  };
  return {
    name: "invited",
    step: steps.key,
    title: t("join.invited.title", { host }),
    lead: t(`admit.lead.${offer.kind}`, { coins: coins(network) }),
    body: [
      app.state.admission && waitsAlready(app),
      card(facts([[t("admit.name"), offer.name], [t("admit.roles"), names(offer.roles)]])),
      isNew && [el("p", { class: "soft" }, t("join.passkey")), addressWarning()],
    ],
    acts: [
      app.state.admission && keepWaiting(app),
      isNew ? button(t("join.begin"), create, "key") : button(t("do.continue"), resume, app.state.admission ? "no key" : "key"),
      !isNew && byPhrase(app),
    ],
  };
}

function compare(app, found, isWrong = false) {
  const { other, steps } = found;
  const yes = async (typed) => agree(app, found, "admit-code", { typed: typed[other], secret: await unlock(app.state.passkey) });
  codes({ ...found, asked: [other], wrong: isWrong && other, step: steps.code }, yes, refuse(app, t("admit.differ")));
}

// Send the owner's answer, and show what follows from it.
async function agree(app, found, act, answer) {
  const lead = t("admit.own-code", { name: found.other, code: found.own.join(" ") });
  waitingView("admitting", t("admit.waiting-for", { name: found.other }), lead, found.steps[act === "admit-code" ? "code" : "rules"]);
  const reply = await app.phone.act(act, answer).catch((error) => ({ error }));
  if (reply.error) return ended(explained(reply.error));
  if (reply.wrong) return compare(app, found, true);
  if (reply.terms) return review(app, found, reply.terms);
  await app.known();
  return toWaiting(app);
}

const change = ({ edits, nodes }) =>
  card(el("h2", {}, t("admit.change")), el("ul", { class: "list" }, edits.map((one) => edit(one, nodes?.keys.length > 0))));

function policy({ wallet, tables, lines, rescue, ...whole }) {
  const rules = prose(lines.map(sentence)), isSummarised = tables.length > 0 && tables.every(({ rows }) => rows.length > 0);
  return [
    isSummarised
      ? tables.map((one) => [el("h2", {}, t("admit.rules-for", { wallet: one.wallet })), approvers(one.rows, { isOwn: true })])
      : card(el("h2", {}, wallet ? t("admit.rules-for", { wallet }) : t("admit.rules")), rules),
    isSummarised && el("p", { class: "soft small" }, t("admit.table.note")),
    rescue.map((to) => card(el("h2", {}, t("plan.rescue.title")), el("p", {}, t("plan.rescue")), address(to))),
    folded(t("admit.full-rules"), rulesInWords(whole)),
  ];
}

const review = (app, found, shown) => show({
  name: "terms",
  step: found.steps.rules,
  title: t("plan.title"),
  lead: t("admit.terms.lead"),
  body: [
    shown.policies.map(policy),
    change(shown),
    terms(shown.nodes),
    details(prose(shown.lines.map(sentence))),
    el("p", { class: "soft" }, t("codes.reminder", { code: found.own.join(" ") })),
    unreviewed(shown.nodes),
  ],
  acts: [button(t("plan.agree"), () => agree(app, found, "admit-terms", accepted()), "yes"), button(t("plan.refuse"), refuse(app, t("admit.refused")), "no")],
});

export async function admission(app, { badLink }, isOld) {
  const found = await app.phone.act("admitted");
  if (app.state.role === "node") remindOfSheets();
  if (found.admitted) {
    await app.known();
    if (!isOld()) await app.go("locked", {}, { replace: true });
    return undefined;
  }
  return {
    step: admissionSteps(app.state.role).wait,
    title: t("admit.wait.title"),
    lead: t(found.nodes ? "admit.wait.lead.node" : "admit.wait.lead"),
    body: [
      badLink && notice("warn", el("b", {}, t("admit.link.unused")), badLink),
      !found.is_proposed && notice("bad", t("admit.interrupted", { id: short(found.id) })),
      found.is_unreachable && (await hasWrongPin(app.state.door) ? notice("bad", t("error.wrong-pin")) : notice("wait", t("admit.unreachable"))),
      card(el("h2", {}, t("admit.fingerprint")), el("p", { class: "soft" }, t("admit.fingerprint.hint")),
        el("ol", { class: "words seed", translate: "no" }, found.words.map((word) => el("li", {}, word)))),
      change(found),
      found.nodes && terms(found.nodes),
      details(prose(found.lines.map(sentence)), facts([[t("admit.id"), el("code", {}, short(found.id))]])),
    ],
    acts: [
      button(t("admit.moved"), () => app.go("moved"), "quiet"),
      button(t("join.link.another"), () => app.go("join", { anew: true }), "quiet"),
      byPhrase(app),
    ],
  };
}
admission.live = true;
