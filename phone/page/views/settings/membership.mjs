// One change of members that waits for an answer.
import { button, card, details, el, facts, field, folded, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { length, names, remaining, short } from "../../words.mjs";
import { ending } from "../rules/ending.mjs";
import { roleOf } from "./members.mjs";
import { accepted, newWords, shares, terms, unreviewed } from "./shares.mjs";
import { bullets, onComputer, technical } from "../technical.mjs";

export function edit(one, isDealt) {
  const { does, name, replaces, left, person, endpoint, kind, roles } = one;
  const key = does === "add" && replaces ? (replaces === name ? "renew" : "replace") : does;
  return el("li", {}, el("b", {}, t(`change.${key}`, { name, old: replaces })), [
    left && t(`change.left.${left}`, { name: replaces || name }),
    does === "add" && roleOf(one),
    kind === "node" && roles.length > 0 && t("change.role", { role: roles[0] }),
    person && t("change.person", { name: person }),
    endpoint && t("change.endpoint", { endpoint }),
    does === "spare" && t(isDealt ? "change.spare.dealt" : "change.spare.text"),
  ].map((text) => text && el("p", { class: "soft" }, text)));
}

const OUTLINE = { edits: [], words: [], ages: [], wallets: [] };

const age = (ms) => (ms < 60_000 ? t("change.age.new") : length(ms - (ms % 60_000)));

// A phone cannot count a delay safely, so it says where each age comes from.
function timing({ delay }, { ages }) {
  const reported = ages.map((one) => [t("change.age", { name: one.node }), age(one.age_ms)]);
  if (!delay) return ages.length > 0 && card(facts(reported));
  if (!delay.long_ms) return false;
  const waited = facts([...reported, [t("change.age.own"), ages.every((one) => one.age_ms !== delay.age_ms) && age(delay.age_ms)]]);
  const isLonger = delay.reasons.length > 0 && delay.long_ms > delay.short_ms;
  return el("section", { class: "card timing" },
    facts([
      [t("change.delay"), length(delay.reasons.length ? delay.long_ms : delay.short_ms)],
      [t("proposal.own.wait"), delay.wait_ms ? remaining(delay.wait_ms) : t("change.wait.over")],
    ]),
    !delay.wait_ms && waited,
    isLonger && el("p", { class: "soft" }, t("change.delay.longer", { length: length(delay.short_ms) })),
    (isLonger || delay.wait_ms > 0) && folded(t("change.delay.more"), delay.wait_ms > 0 && waited, isLonger && bullets(delay.reasons.map(technical))));
}

// The node's analysis. What it cannot know is said first, since an unknown answer is no permission.
function effect({ wallet, before, after, assumed }) {
  const changed = before.flatMap((line, at) => (line === after[at] ? [] : [[t("change.now"), technical(line)], [t("change.after"), technical(after[at])]]));
  return changed.length > 0 && [el("h2", {}, wallet), assumed && el("p", { class: "soft" }, t("change.unknown")), facts(changed)];
}

const doubt = ({ wallet, warnings }) => warnings.length > 0 && notice("warn", el("p", {}, t("change.may-lock", { wallet })), details(bullets(warnings.map(technical))));

function advice(change, isSigned) {
  if (isSigned) return "signed";
  if (!change.delay) return change.answer || "counted";
  if (change.answer === "refused") return "refused";
  if (!change.delay.wait_ms) return change.nodes ? "final.nodes" : "final";
  return change.answer === "approved" ? "waits" : "first";
}

// The dashboard does not show a newcomer's fingerprint. It asks for some of its words, as a terminal does.
const wordFields = (positions) => positions.length > 0 &&
  card(el("h2", {}, t("change.words")), el("p", {}, t("change.type-words")), positions.map((number) => field(`word-${number}`, t("change.type-word", { number }), "", {})));

function typedWords(positions) {
  const empty = positions.find((number) => !typed(`word-${number}`));
  if (empty) throw new Failure(t("change.type-words.missing"), { field: `word-${empty}` });
  return positions.length > 0 && { words: positions.map((number) => typed(`word-${number}`)) };
}

// The node names one of several sets of approvals that would suffice. One without this device misleads its owner before they answer.
const awaitsOwnAnswer = ({ end, answer, needs_answer: needsAnswer }, me) =>
  needsAnswer && !answer && end?.until_ms === null && end.acts.every((act) => act.do.startsWith("approve") && act.who !== me);

export async function membership(app, { id }) {
  const shown = await app.ask({ do: "members" }), change = shown.changes.find((known) => known.id === id);
  const isDealt = shown.resharings.some((known) => known.changes.includes(id) && known.stage !== "approving");
  if (isDealt && !app.state.desk && (!change || (change.answer === "approved" && !change.needs_answer))) return shares(app);
  if (!change) return { title: t("proposal.ended"), lead: t("change.ended"), acts: [button(t("change.see"), () => app.go("members", {}, { replace: true }))] };
  // A viewer's dashboard knows only the outline of a change.
  const review = app.state.role === "viewer" && app.state.desk ? OUTLINE : await app.ask({ do: "review-members", id });
  const isSigned = change.signed.includes(shown.me);
  const answer = (yes) => async () => {
    await (yes ? app.proven : app.ask)({ do: "answer-members", id, yes, ...(yes && { ...accepted(), ...typedWords(review.asked_words ?? []) }) });
    await app.again();
  };
  const mayAnswer = app.state.role !== "viewer", key = advice(change, isSigned);
  const mayApprove = mayAnswer && !change.void && !review.harm && (change.needs_answer || change.answer === "refused");
  return {
    title: t(change.nodes ? "change.title.nodes" : "change.title"),
    lead: [t("change.lead", { name: change.proposer }), mayAnswer && [" ", t(`change.advice.${key}${app.state.desk && ["waits", "first"].includes(key) ? ".desk" : ""}`)]],
    back: app.home,
    body: [
      card(review === OUTLINE ? bullets(change.lines.map(technical)) : el("ul", { class: "list" }, review.edits.map((one) => edit(one, change.nodes?.keys.length > 0))),
        facts([[t("change.approved"), names(change.approved) || t("change.nobody")]])),
      change.refused.length > 0 && notice("bad", t("change.refused", { names: names(change.refused) })),
      change.void && notice("bad", t("change.void", { name: change.proposer })),
      review.harm && notice("bad", el("p", {}, t(`error.${review.harm_code}`)), onComputer([review.harm])),
      review.wallets.map(doubt),
      review.dropped_client && notice("bad", t("change.drops-client", { name: review.dropped_client })),
      review.nodes && shown.needs_new_words && !change.removes.includes(shown.me) && notice("bad", newWords(shown.me)),
      change.nodes?.is_overtaken && notice("warn", t("change.overtaken")),
      review.nodes && terms(review.nodes),
      review.words.length > 0 && card(el("h2", {}, t("change.words")), el("p", { class: "words" }, review.words.join(" ")), el("p", { class: "soft" }, t("change.words.text"))),
      mayApprove && wordFields(review.asked_words ?? []),
      !awaitsOwnAnswer(change, shown.me) && ending(change.end),
      timing(change, review),
      details(facts([[t("change.id"), el("code", {}, short(id))], [t("change.signed"), names(change.signed)], [t("change.no-receipt"), names(change.no_receipt)]]), review.wallets.map(effect)),
      mayApprove && change.delay && !change.answer && review.suspends?.length > 0 && notice("info", t("change.suspends", { names: names(review.suspends) })),
      mayApprove && unreviewed(review.nodes),
    ],
    acts: [
      mayApprove && button(t("do.approve"), answer(true), "yes key"),
      mayAnswer && !isSigned && change.answer !== "refused" && button(t("do.refuse"), answer(false), "no"),
    ],
  };
}
membership.live = true;
membership.dated = true;
