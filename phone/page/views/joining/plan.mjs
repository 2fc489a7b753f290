// The plan that the owner reads before comparing codes: who approves what, the risks, and every device's rules.
import { address, button, card, details, el, notice } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { coins, names, oneOf, quoted, sentence } from "../../words.mjs";
import { approvers } from "./approvers.mjs";
import { PAIRING } from "./joining.mjs";
import { rulesInWords } from "../rules/rule-words.mjs";

export const prose = (lines, kind = "") => el("ul", { class: `prose ${kind}` }, lines.map((line) => el("li", {}, line)));

const custom = ({ name, ...rules }) =>
  card(
    el("h2", {}, t("plan.rules-of", { name })),
    notice("bad", t("plan.custom")),
    rulesInWords(rules),
    el("label", { class: "choice" },
      el("input", { type: "checkbox", class: "read", id: `read-${name}`, "aria-describedby": `read-${name}-fault` }),
      el("span", {}, t("plan.custom.agreed", { name }))),
    el("p", { id: `read-${name}-fault`, class: "field-fault", role: "alert" }));

const ready = ({ name, lines }) => [el("h2", {}, t("plan.rules-of", { name })), prose(lines.map(sentence))];

const table = (rows) => (rows.length ? [approvers(rows), el("p", { class: "soft small" }, t("plan.table.note"))] : notice("info", t("plan.no-table")));

function trueThreshold({ threshold, names: all, threshold_note: note }) {
  const key = threshold < all.length ? "plan.spend.any" : "plan.spend.all";
  return notice("info", el("p", {}, t(key, { threshold, count: all.length })), note && el("p", {}, t(`plan.note.${note}`)));
}

export function plan(found, yes, no) {
  const foreign = found.policies.filter((one) => one.foreign), known = found.policies.filter((one) => !one.foreign);
  const go = () => {
    const unread = document.querySelector(".read:not(:checked)");
    if (unread) throw new Failure(t("plan.custom.unread"), { field: unread.id });
    return yes();
  };
  const people = found.people.map(({ name, roles }) => t("plan.person", { name, roles: names(roles) }));
  return {
    name: "plan",
    step: PAIRING.rules,
    title: t("plan.title"),
    lead: t("plan.lead", { wallet: found.wallet, coins: coins(found.network), threshold: found.threshold, count: found.names.length, names: names(found.names) }),
    body: [
      found.tries > 0 && notice("bad", t("codes.tries", { count: found.tries })),
      table(found.table),
      people.length > 0 && el("p", {}, t("plan.people", { names: names(people) })),
      el("p", {}, found.second_host ? t("plan.second", { name: quoted(found.second_host) }) : t("plan.no-second")),
      foreign.map(custom),
      trueThreshold(found),
      found.risks.map((risk) => notice("warn", t(`plan.risk.${risk.code}`, { names: oneOf(risk.names) }))),
      found.rescue && card(el("h2", {}, t("plan.rescue.title")), el("p", {}, t("plan.rescue")), address(found.rescue)),
      known.length > 0 && details(known.map(ready)),
    ],
    acts: [button(t("plan.agree"), go, "yes"), button(t("plan.refuse"), no, "no")],
  };
}
