// Removes a payee from the rules of all devices: the choice, and a look at the whole address. The proposal's view follows.
import { button, card, el, field, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { visible } from "../../words.mjs";
import { destination } from "./destinations.mjs";
import { addressList } from "./payee-proposal.mjs";

// A payee is removed from the rules for every wallet.
const find = (app, payee) => app.ask({ do: "find-payee", payee, wallet: "" });

export function removeButton(app, to, name) {
  const made = button(t("removal.row"), () => app.go("check-removal", { payee: to }), "quiet small");
  made.ariaLabel = t("removal.whom", { name: visible(name || to) });
  return made;
}

const choice = (app, { to, name }) => el("li", {}, Boolean(name) && el("h2", {}, el("bdi", {}, visible(name))), destination(to), removeButton(app, to, name));

export async function removePayee(app, { wallet, payee }) {
  // The dashboard and an approver's phone list the payees in the view before this one.
  const { payees } = wallet && app.state.role === "node" && !app.state.desk ? await app.phone.act("payees", { wallet }) : { payees: [] };
  const check = async () => {
    const text = typed("payee");
    if (!text) throw new Failure(t("removal.empty"), { field: "payee" });
    await find(app, text).catch((error) => {
      throw new Failure(error.code === "unknown-payee" ? t("removal.unknown") : error.message, { code: error.code, field: "payee" });
    });
    history.replaceState({ name: "remove-payee", args: { wallet, payee: text } }, "");
    await app.go("check-removal", { payee: text });
  };
  return {
    title: t("removal.title"),
    lead: t("removal.lead"),
    back: app.back,
    body: [
      card(field("payee", t("removal.field"), "", { value: payee })),
      payees.length > 0 && card(el("h2", {}, t("removal.known")), el("ul", { class: "list places ruled" }, payees.map((one) => choice(app, one)))),
    ],
    acts: [button(t("do.continue"), check)],
  };
}

export async function checkRemoval(app, { payee }) {
  const { addresses, name } = await find(app, payee);
  const remove = async () => {
    const { id } = await app.proven({ do: "remove-payee", addresses: addresses.join(" "), name, wallet: "" });
    await app.go("proposal", { id }, { replace: true });
  };
  return {
    title: t("removal.check"),
    back: app.back,
    body: [card(Boolean(name) && el("h2", {}, el("bdi", {}, visible(name))), addressList(addresses)), notice("info", t("removal.effect"))],
    acts: [button(t("removal.confirm"), remove, "yes key"), button(t("do.cancel"), app.back, "no")],
  };
}
checkRemoval.dated = true;
