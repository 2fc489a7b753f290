// Who a payment pays: first what this device knows, and apart from that what somebody claims.
// The facts are those of `Payment` in cluster/protocol/payees/shown.py, and the words those of cluster/admin/signing/payee_lines.py.
import { money } from "../../amounts.mjs";
import { address, addressBeside, el, folded, icon } from "../../dom.mjs";
import { rich, t } from "../../text.mjs";
import { day, grouped, quoted, visible } from "../../words.mjs";

const MAX_UNSUMMED = 3;

const TONES = { ours: "good", listed: "good", contact: "good", paid: "plain", new: "warn", unconfirmed: "warn", "look-alike": "bad", removed: "bad" };
const ICONS = { good: "check", plain: "clock", warn: "warn", bad: "warn" };

// A run of spaces could move the rest of a name to a line of its own.
const named = (name) => el("bdi", {}, quoted(name.replace(/[\p{Zs}\u2800\u3164\uffa0\u115f\u1160]+/gu, " ")));

const known = (tone, ...words) => el("p", { class: `known-as ${tone}` }, icon(ICONS[tone]), el("span", {}, words));

const warning = (tone, label, words) => known(tone, el("b", {}, label), ": ", words);

function statusWords({ status, name, to }) {
  if (status === "new") return t(to.includes(":") ? "who.new.payee" : "who.new");
  return name ? rich(`who.${status}.named`, { name: named(name) }) : t(`who.${status}`);
}

function statusLine(paid) {
  const { status, times_paid: count, resembles: other } = paid, tone = TONES[status];
  const before = count > 0 && t("who.times", { count, number: grouped(count), day: day(paid.last_paid_ms) });
  if (paid.is_rescue) return known("good", el("b", {}, t("rescue.own")));
  if (other) return warning(tone, statusWords(paid), rich(`who.resembles.${other.status}${other.name && ".named"}`, { name: named(other.name) }));
  if (["removed", "unconfirmed", "look-alike"].includes(status)) return warning(tone, statusWords(paid), t(`who.${status}.why`));
  return status && known(tone, el("b", {}, statusWords(paid)), before && [": ", status === "paid" ? before : t("who.also-paid", { times: before })]);
}

// `source` is who gave the name: the requester, a link, a file, or the owner in this very form.
export const nameClaim = ({ unverified_name: text, name }, source = "requester") => text && text !== name &&
  el("span", { class: "claim name" }, rich(`who.claim.${source}`, { text: named(text) }));

function namesakeLines({ namesake: other, said_to_have_moved: hasMoved, resembles }) {
  if (!other) return false;
  const words = rich(`who.namesake.${other.status}`, { name: named(other.name) });
  const isShown = other.to === resembles?.to;
  return [
    warning("bad", t("who.namesake"), isShown ? rich("who.namesake.resembled", { name: named(other.name) }) : words),
    !isShown && other.to && el("div", { class: "other-address" }, address(other.to)),
    hasMoved && el("p", { class: "claim" }, t("who.moved")),
  ];
}

// One payee's whole address, with all that is known and claimed. `claims` are further texts of the same source.
export function payeeLines(paid, { source, claims, sum = money }) {
  const { to, resembles: other, last_sats: last } = paid;
  return [
    statusLine(paid),
    other ? addressBeside(to, other.to) : to && address(to),
    other && el("div", { class: "other-address" }, el("small", {}, t("who.resembled")), addressBeside(other.to, to)),
    el("div", { class: "claims" }, nameClaim(paid, source), claims),
    namesakeLines(paid),
    paid.is_unusual && warning("warn", t("who.unusual"), last ? t("who.unusual.last", { amount: sum(last) }) : t("who.unusual.unlike")),
  ];
}

// The payees of a payment as the first device reports it.
export const reportedPayees = ({ outputs }) => outputs.map(({ address: to, sats, name }) => ({ to: to ?? "", amount_sats: sats, unverified_name: name }));

// A payee in the history: its name or address, with what the first device knows of it today.
export function pastPayee(text, status, isClaimed) {
  if (status === "ours" && !isClaimed) return t("who.ours.named", { name: quoted(text) });
  const name = isClaimed ? t("who.past.claimed", { name: quoted(text) }) : visible(text);
  return status === "removed" ? t("who.past.removed", { name }) : name;
}

const changedFirst = (payments) =>
  payments.filter((paid) => paid.attention).sort((one, other) => other.attention - one.attention || other.amount_sats - one.amount_sats);

const checkLine = (changed, payments) => t("who.check", { number: grouped(changed.length), all: grouped(payments.length) });

function usualLine(usual, hasChanged, sum) {
  const counts = ["listed", "contact", "paid"].map((status) => [status, usual.filter((paid) => paid.status === status).length]);
  const kinds = counts.filter(([, count]) => count > 0).map(([status, count]) => t(`who.summed.${status}`, { number: grouped(count) }));
  const total = usual.reduce((sats, paid) => sats + paid.amount_sats, 0);
  return t(hasChanged ? "who.usual.more" : "who.usual", { count: usual.length, number: grouped(usual.length), amount: sum(total), kinds: kinds.join(", ") });
}

// An output without an amount only carries data. The first device's report of an old payment has no status.
const isKnown = (payments) => payments.every((paid) => paid.status || !paid.amount_sats);

// Several payees. Those that need attention come first, and the others of a batch are summed up and folded away.
// A view that decides nothing folds all of them away.
export function payeeList(payments, { source, sum = money, isFolded }) {
  const list = (group) => group.length > 0 && el("ol", { class: "payees" }, group.map((paid) =>
    el("li", {}, el("b", {}, sum(paid.amount_sats), paid.line && el("small", {}, " ", t("who.line", { line: paid.line }))), payeeLines(paid, { source, sum }))));
  const changed = changedFirst(payments), usual = payments.filter((paid) => !paid.attention);
  const count = el("p", { class: "soft" }, t("spend.payees", { count: payments.length }));
  if (payments.length <= MAX_UNSUMMED) return [count, list([...changed, ...usual])];
  if (isFolded || !isKnown(payments)) return [count, folded(t("who.list"), list([...changed, ...usual]))];
  return [
    changed.length > 0 && [el("p", { class: "to-check" }, checkLine(changed, payments)), list(changed)],
    usual.length > 0 && el("div", { class: "usual" }, el("p", {}, usualLine(usual, changed.length > 0, sum)), folded(t("who.list"), list(usual))),
  ];
}

const changes = (paid) => [paid.namesake && t("who.namesake"), paid.is_unusual && t("who.unusual")].filter(Boolean);

// For a row of a list: what is known of the only payee, or of the one in a batch that most needs attention.
export function inBrief(payments = []) {
  const changed = changedFirst(payments), [paid] = payments.length > 1 ? changed : payments;
  const words = paid?.status && [statusWords(paid), changes(paid).map((change) => ` · ${change}`)];
  if (payments.length < 2) return { words, claim: paid && nameClaim(paid), needsCheck: changed.length > 0 };
  const all = t("who.brief.usual", { number: grouped(payments.length) });
  return {
    words: paid ? [t("who.brief.check", { number: grouped(changed.length), all: grouped(payments.length) }), " ", words] : isKnown(payments) && all,
    claim: paid && nameClaim(paid),
    needsCheck: Boolean(paid),
  };
}
