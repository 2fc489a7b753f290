// The payments that this device signed, newest first. It does not know those signed without it.
import { address, card, el } from "../dom.mjs";
import { asker, moment, sats, short } from "../words.mjs";

const item = (one) =>
  el("li", {}, card(
    el("p", { class: "line" }, el("b", {}, sats(one.payments.reduce((sum, paid) => sum + paid.amount_sats, 0))), el("time", {}, moment(one.at_ms))),
    one.payments.map(({ to }) => address(to)),
    el("p", { class: "soft" }, `asked by ${asker(one.client) || "a client"}, fee ${sats(one.fee_sats)}, ${one.final ? "fully signed" : "not known to be fully signed"}, `, el("code", {}, short(one.id)))));

export async function signed(app, { wallet }) {
  const found = (await app.ask({ do: "signed", wallet })).signed;
  return {
    title: "Signed with this device",
    lead: found.length ? "Payments that other devices signed without this one are not listed." : "This device has not signed anything yet.",
    back: app.back,
    body: [el("ol", { class: "list" }, found.map(item))],
  };
}
signed.live = true;
