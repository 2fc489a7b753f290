// Proposes a payee to all devices: the form, a look at the whole address, and what the proposal then waits for.
import { address, button, card, el, facts, field, notice, typed } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { t } from "../text.mjs";
import { onEachDevice, standing, unnamedStops, warningList } from "../views/payee-proposal.mjs";
import { names, visible } from "../words.mjs";

const toPayees = (app) => () => app.go("payees", {}, { replace: true });

export function newPayee(app, form) {
  const check = async () => {
    const texts = { name: typed("name"), to: typed("to") };
    if (!texts.name) throw new Failure(t("desk.propose.no-name"), { field: "name" });
    if (!texts.to) throw new Failure(t("desk.propose.no-address"), { field: "to" });
    const found = await app.phone.act("check-payee", { wallet: app.wallet, ...texts });
    history.replaceState({ name: "new-payee", args: texts }, "");
    await app.go("check-payee", found);
  };
  return {
    title: t("desk.propose"),
    lead: t("desk.propose.lead"),
    back: toPayees(app),
    body: [card(
      field("name", t("desk.entry.name"), t("desk.propose.name.hint"), { value: form.name, maxlength: 60, autocapitalize: "words" }),
      field("to", t("desk.entry.address"), "", { value: form.to }))],
    acts: [button(t("do.continue"), check)],
  };
}

export function checkPayee(app, payee) {
  const propose = async () => {
    const proposal = await app.phone.act("propose-payee", { wallet: app.wallet, ...payee, secret: await app.passkey() });
    app.chores.reset();
    await app.go("payee-proposed", proposal, { replace: true });
  };
  return {
    title: t("desk.propose.check"),
    back: app.back,
    body: [
      card(el("h2", {}, el("bdi", {}, visible(payee.name))), address(payee.to)),
      notice("warn", t("desk.propose.verify")),
      el("p", {}, t("desk.propose.effect")),
    ],
    acts: [button(t("desk.propose.confirm"), propose, "yes key"), button(t("do.cancel"), toPayees(app), "no")],
  };
}
checkPayee.dated = true;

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
