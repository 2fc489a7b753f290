// A payee that somebody has proposed to all devices: its whole addresses, who must still consent, and by when.
import { button, card, details, el, facts, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { moment, names, plain, quoted, visible } from "../words.mjs";
import { destination } from "./destinations.mjs";
import { claim } from "./spend.mjs";
import { bullets } from "./technical.mjs";

// Who must still act on a proposal, and by when.
export function standing({ state, missing, nodes, is_asked: isAsked, expires_at_ms: expiresMs, takes_effect_at_ms: dueMs }) {
  if (state !== "pending" && !isAsked) {
    // An owner's refusal may bind only their own device.
    const others = nodes.filter((one) => ["pending", "in-force"].includes(one.state)).map((one) => quoted(one.node));
    return [state === "in-force" ? t("payee.in-force") : others.length ? t("payee.elsewhere", { names: names(others) }) : t("payee.ended")];
  }
  if (nodes.every((node) => node.state === "unknown")) return [t("payee.unheard", { time: moment(expiresMs) })];
  return [
    missing.length > 0 ? t("payee.missing", { names: names(missing.map(visible)), time: moment(expiresMs) }) : t("payee.agreed"),
    dueMs > Date.now() && t("payee.due", { time: moment(dueMs) }),
  ].filter(Boolean);
}

// Where a refusal can no longer stop a payee, and what to do instead.
export function tooLate({ nodes }) {
  const added = nodes.filter((one) => one.state === "in-force").map((one) => quoted(one.node));
  return added.length > 0 && t("payee.too-late", { names: names(added) });
}

// The device's own words on what the payee may be paid, and on how each device stands. The first are about address and name.
const report = ({ lines, name }) => bullets(lines.slice(name ? 2 : 1).filter((line) => !/^(consented: |refused: |it expires on )/.test(line))
  .map((line) => el("bdi", {}, plain(line.replace(/^(at|it) /, (word) => word[0].toUpperCase() + word.slice(1))))));

export function payeeProposal(app, matter, answer) {
  const { can, nodes, proposer } = matter, mayConsent = can.includes("consent") && (matter.is_asked || matter.state === "pending");
  const refusal = matter.lines.find((line) => line.startsWith("refused: "));
  const late = tooLate(matter);
  // A phone's owner approves after the cooldown, and must then read who has timed it.
  const isPlain = nodes.every((node) => node.state === "pending") && (app.state.desk || app.state.role !== "node");
  return {
    title: t("payee.title", { name: visible(proposer) }),
    lead: standing(matter).join(" "),
    body: [
      late && notice(refusal ? "bad" : "warn", late),
      refusal && notice("bad", t("answers.refused", { names: refusal.replace("refused: ", "") })),
      card(el("ul", { class: "list places" }, matter.addresses.map((to) => el("li", {}, destination(to)))), claim("places.claim", matter.name),
        facts([[t("spend.wallet"), matter.wallet], [t("payee.consents"), names(matter.consents.map(visible))]])),
      mayConsent && notice("warn", t("payee.verify")),
      isPlain ? details(report(matter)) : card(report(matter)),
    ],
    acts: [
      mayConsent && button(t("do.approve"), answer(true), "yes key"),
      can.includes("cancel") && button(t("do.refuse"), answer(false), "no"),
      !matter.is_asked && button(t("do.done"), app.home, mayConsent ? "quiet" : ""),
    ],
  };
}
