// Proposes a payee to all devices: the form, and a look at the whole address.
import { address, button, card, el, field, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { visible } from "../../words.mjs";

// Only the dashboard has a view of the payees.
export const toPayees = (app) => () => app.go(app.has("payees") ? "payees" : "settings", {}, { replace: true });

export function newPayee(app, { wallet = app.wallet, ...form }) {
  const check = async () => {
    const texts = { name: typed("name"), to: typed("to") };
    if (!texts.name) throw new Failure(t("propose.no-name"), { field: "name" });
    if (!texts.to) throw new Failure(t("propose.no-address"), { field: "to" });
    const found = await app.phone.act("check-payee", { wallet, ...texts });
    history.replaceState({ name: "new-payee", args: { wallet, ...texts } }, "");
    await app.go("check-payee", { wallet, ...found });
  };
  return {
    title: t("propose.title"),
    lead: t("propose.lead"),
    back: toPayees(app),
    body: [card(
      field("name", t("propose.name"), t("propose.name.hint"), { value: form.name, maxlength: 60, autocapitalize: "words" }),
      field("to", t("propose.address"), "", { value: form.to }))],
    acts: [button(t("do.continue"), check)],
  };
}

export function checkPayee(app, payee) {
  const propose = async () => {
    const proposal = await app.phone.act("propose-payee", { ...payee, secret: await app.passkey() });
    app.chores.reset();
    if (app.has("payee-proposed")) await app.go("payee-proposed", proposal, { replace: true });
    else await app.go("proposal", { id: proposal.id }, { replace: true });
  };
  return {
    title: t("propose.check"),
    back: app.back,
    body: [
      card(el("h2", {}, el("bdi", {}, visible(payee.name))), address(payee.to)),
      notice("warn", t("propose.verify")),
      el("p", {}, t("propose.effect")),
    ],
    acts: [button(t("propose.confirm"), propose, "yes key"), button(t("do.cancel"), toPayees(app), "no")],
  };
}
checkPayee.dated = true;
