// The steps of a payment: requested, approved, signed, sent, confirmed. A payment that stopped ends where it did.
import { el, icon } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { length, moment, names, until } from "../../words.mjs";
import { followsRefusal } from "../requests/reasons.mjs";
import { awaitsChain, hasStopped, isStarting, toneOf } from "./stages.mjs";
import { deviceLines, peopleActs, peopleLines, stillOf, toldBy } from "../requests/still.mjs";

const GROUPS = { approve: "approved", refuse: "refused", wait: "delayed", ask: "missing" };

export const NO_ANSWERS = { approved: [], lapsed: [], refused: [], following: [], delayed: [], missing: [], unknown: [] };

// Who has answered a request. Without a coordinator's votes, as in a rescue, the gateway shows the others' verdicts.
export async function answersTo(app, { id, approvals }, knownMembers) {
  if (!approvals) return undefined;
  const all = { ...structuredClone(approvals), unknown: [] };
  const { others } = approvals.unknown.length ? await app.ask({ do: "others", id }) : {};
  for (const name of approvals.unknown) all[Object.hasOwn(others, name) ? GROUPS[others[name]] : "unknown"].push(name);
  const members = knownMembers ?? (await app.ask({ do: "members" })).members;
  return { ...all, people: members.filter((one) => one.kind === "person").map((one) => one.name) };
}

function groupOf(verdict) {
  if (verdict.codes?.includes("approval-lapsed")) return "lapsed";
  if (followsRefusal(verdict)) return "following";
  return awaitsChain(verdict.codes) || isStarting(verdict.codes) ? "missing" : GROUPS[verdict.decision ?? "ask"];
}

// Who has answered, from the first device's report.
export function answersIn(payment) {
  const { approvals, nodes_needed: needed } = payment, all = { ...structuredClone(NO_ANSWERS), nodes_needed: needed, told: toldBy(payment) };
  for (const verdict of approvals) all[groupOf(verdict)].push(verdict.node);
  return { ...all, people: approvals.filter((one) => one.approver).map((one) => one.node) };
}

// One line for each kind of answer among the names that `counts`.
export function answerLines(answers, counts = () => true, isOpen = true) {
  const groups = ["approved", "lapsed", "refused", "following", ...(isOpen ? ["delayed", "missing", "unknown"] : [])];
  const lines = groups.map((group) => [group, (answers[group] ?? []).filter(counts)])
    .filter(([, all]) => all.length)
    .map(([group, all]) => t(`answers.${group}`, { names: names(all), count: all.length }));
  const ends = Object.entries(answers.ends?.at_ms ?? {}).filter(([name]) => counts(name));
  return [...lines, ...ends.map(([name, ms]) => t("answers.ends", { name, time: moment(ms) }))];
}

// When an approval that is given now would stop counting, if that is before its request expires.
export function nextEnd(lastsMs, requestMs) {
  const endMs = Date.now() + lastsMs;
  return lastsMs > 0 && endMs < requestMs && t("approval.lasts", { length: length(lastsMs), time: moment(endMs) });
}

const step = (state, title, lines = []) =>
  el("li", { class: state, "aria-current": state === "now" && "step" },
    el("span", { class: "dot", role: "img", "aria-label": t(`timeline.is-${state}`) }, state === "done" && icon("check"), state === "stopped" && icon("cross")),
    el("div", {}, el("b", {}, title), lines.filter(Boolean).map((line) => el("small", {}, line))));

// The current step has a text of its own, so that it does not read as done.
const named = (state, name, lines) => step(state, t(state === "now" ? `timeline.${name}.now` : `timeline.${name}`), lines);

// The people and the devices are separate steps, each with who has answered and who still must.
function stillSteps(answers, left) {
  const still = stillOf(answers), isPerson = (name) => answers.people.includes(name), said = (counts) => answerLines(answers, counts, false);
  if (!still) return [step("now", t("timeline.approvals"), [...said(), answers.told, left])];
  const waitsForPeople = peopleActs(still).length > 0, people = [...said(isPerson), ...peopleLines(still)], devices = deviceLines(still);
  const rest = devices.length ? devices : [t(waitsForPeople ? "still.after-people" : "still.nobody")];
  return [
    people.length > 0 && step(waitsForPeople ? "now" : "done", t("timeline.people"), [...people, waitsForPeople && left]),
    step(waitsForPeople && !devices.length ? "later" : "now", t("timeline.devices"), [...said((name) => !isPerson(name)), ...rest, !waitsForPeople && left]),
  ];
}

function approvalSteps({ answers, deadlineMs }, state) {
  const isOpen = state === "now", left = isOpen && deadlineMs > Date.now() && t("timeline.time-left", { length: until(deadlineMs) });
  if (isOpen && (stillOf(answers) || answers?.told)) return stillSteps(answers, left);
  if (!answers?.nodes_needed) return [step(state, t(state === "done" ? "timeline.approved" : "timeline.approvals"))];
  const isPerson = (name) => answers.people.includes(name), isNode = (name) => !isPerson(name);
  const count = answers.approved.filter(isNode).length, needed = answers.nodes_needed, people = answerLines(answers, isPerson, isOpen);
  // Not every approval reaches this device, but a signature proves that there were enough.
  const title = count > needed ? t("timeline.count.more", { count, needed }) : t("timeline.count", { count: state === "done" ? needed : count, needed });
  const unseen = state === "done" && count > 0 && count < needed && t("answers.unseen", { count: needed - count });
  const [approved, ...rest] = answerLines(answers, isNode, isOpen);
  return [people.length > 0 && step(state, t("timeline.people"), people), step(state, title, [approved, unseen, ...rest, left])];
}

// How many of the steps approved, signed, sent and confirmed are done.
function reached({ stage, isSigned, isSent, confirmations, confirmedMs }) {
  if (confirmations > 0 || confirmedMs || stage === "confirmed") return 4;
  if (isSent || stage === "moving" || (toneOf(stage) === "out" && stage !== "signed")) return 3;
  return isSigned || stage === "signed" ? 2 : 0;
}

const confirmation = ({ confirmations: count, confirmedMs }) => [confirmedMs && moment(confirmedMs), count > 0 && t("timeline.confirmations", { count })];

const list = (...steps) => el("ol", { class: "timeline", "aria-label": t("timeline.title") }, steps);

function ofDeposit(one) {
  const last = one.stage === "reverted" ? step("stopped", t("stage.reverted.short")) : named(one.stage === "incoming" ? "now" : "done", "confirmed", confirmation(one));
  return list(step("done", t("timeline.seen")), last);
}

function ofChannelPayment(one) {
  const isSent = ["ln-sending", "ln-paid"].includes(one.stage), isStopped = hasStopped(one.stage);
  return list(
    step("done", t("timeline.requested"), [one.asker && t("timeline.asked-by", { name: one.asker }), one.createdMs && moment(one.createdMs)]),
    !isStopped && approvalSteps(one, isSent ? "done" : "now"),
    isStopped ? step("stopped", t(`stage.${one.stage}.short`)) : named(one.stage === "ln-paid" ? "done" : isSent ? "now" : "later", "invoice"),
  );
}

export function timeline(one) {
  if (one.isByChannel) return ofChannelPayment(one);
  if (["incoming", "received", "moved", "reverted"].includes(one.stage)) return ofDeposit(one);
  const done = reached(one), isStopped = hasStopped(one.stage) || ["cancelling", "swap-refund-due"].includes(one.stage);
  const state = (at) => (at < done ? "done" : at > done || one.stage === "queued" ? "later" : isStopped ? "missed" : "now");
  const asked = [one.asker && t("timeline.asked-by", { name: one.asker }), one.createdMs && moment(one.createdMs)];
  const rest = [["signed"], ["sent"], ["confirmed", confirmation(one)]]
    .map(([name, lines], at) => (!isStopped || at + 1 < done) && named(state(at + 1), name, lines));
  return list(
    step("done", t("timeline.requested"), asked),
    approvalSteps(one, state(0)),
    rest,
    isStopped && step(one.stage === "cancelling" ? "now" : "stopped", t(`stage.${one.stage}.short`)),
    one.stage.startsWith("swap-") && !isStopped && named(one.stage === "swap-paid" ? "done" : done === 4 ? "now" : "later", "invoice"),
  );
}
