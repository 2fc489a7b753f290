// The payments that this device signed, newest first. It does not know those signed without it.
import { hideable } from "../../amounts.mjs";
import { address, card, el, facts } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { asker, moment, short } from "../../words.mjs";

const item = (spend) =>
  el("li", {}, card(
    el("p", { class: "line" }, el("b", {}, hideable(spend.payments.reduce((sum, paid) => sum + paid.amount_sats, 0))), el("time", {}, moment(spend.at_ms))),
    spend.payments.length > 1 && el("p", { class: "soft" }, t("spend.payees", { count: spend.payments.length })),
    spend.payments.map(({ to }) => address(to)),
    facts([[t("signed.by"), asker(spend.client)], [t("signed.fee"), hideable(spend.fee_sats)], [t("signed.id"), el("code", {}, short(spend.id))]]),
    el("p", { class: "soft" }, t(spend.final ? "signed.final" : "signed.partly"))));

export async function signed(app, { wallet }) {
  const found = (await app.ask({ do: "signed", wallet })).signed;
  return {
    title: t("signed.title"),
    lead: t(found.length ? "signed.lead" : "signed.none"),
    back: app.back,
    body: [found.length > 0 && el("ol", { class: "list" }, found.map(item))],
  };
}
signed.live = true;
