// What a payee that was just proposed waits for.
import { address, button, card, el, facts } from "../dom.mjs";
import { t } from "../text.mjs";
import { toPayees } from "../views/rules/new-payee.mjs";
import { onEachDevice, standing, unnamedStops, warningList } from "../views/rules/payee-proposal.mjs";
import { names, visible } from "../words.mjs";

export const payeeProposed = (app, proposal) => ({
  title: t(proposal.state === "pending" ? "desk.proposal.title" : "desk.proposal.title.over"),
  lead: standing(proposal).join(" "),
  body: [
    warningList(proposal.warnings),
    unnamedStops(proposal),
    card(el("h2", {}, el("bdi", {}, visible(proposal.name))), proposal.addresses.map(address), facts([[t("payee.consents"), names(proposal.consents.map(visible))]])),
    proposal.nodes.some((node) => node.state !== "pending") && onEachDevice(proposal),
    proposal.state === "pending" && el("small", {}, t("desk.proposal.how")),
  ],
  acts: [button(t("do.done"), toPayees(app))],
});
