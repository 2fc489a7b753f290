// Settings: how amounts are shown, and the ways to everything that is not needed every day.
import { display, fiat, price, setDisplay, setFiat, wantsFiat } from "../../amounts.mjs";
import { button, card, el, radios, row, rows, showFailure } from "../../dom.mjs";
import { allowRinging, canRing, openSettings } from "../../ringing.mjs";
import { isApp } from "../../system.mjs";
import { t } from "../../text.mjs";
import { btc, coins, firstDevice, sats } from "../../words.mjs";
import { chosenWallet } from "../wallet/home.mjs";
import { throttledNotice } from "./notifications.mjs";

const EXAMPLE_SATS = 250_000;

async function amounts(app) {
  const known = await price(app), first = firstDevice();
  const toggle = ({ target }) => { setFiat(target.checked); app.again(); };
  const options = [["sat", t("unit.sat"), sats(EXAMPLE_SATS)], ["btc", t("unit.btc"), btc(EXAMPLE_SATS)], ["hidden", t("settings.hidden"), t("amount.hidden")]];
  const value = fiat(1e8, known);
  const hint = !wantsFiat() || (known.per_btc && !value) ? t("settings.fiat.off", { first }) : value ? t("settings.fiat.on", { value }) : t("settings.fiat.none", { first });
  return card(
    radios("display", t("settings.amounts"), options, display(), (chosen) => { setDisplay(chosen); return app.again(); }),
    el("label", { class: "choice" }, el("input", { type: "checkbox", checked: wantsFiat(), onchange: toggle }), el("span", {}, t("settings.fiat"), el("small", {}, hint))));
}

export async function settings(app) {
  const status = await app.ask({ do: "status" }), wallet = chosenWallet(status.wallets)?.name, isNode = app.state.role === "node";
  const to = (view, label, value = "") => app.has(view) && row(t(label), value, () => app.go(view, { wallet }));
  const ring = () => allowRinging().then(() => { app.chores.reset(); return app.again(); }, showFailure);
  return {
    title: t("settings.title"),
    back: app.home,
    body: [
      rows(
        app.state.role !== "viewer" && to("safety", "settings.safety", status.wallets.some((one) => one.drill_due) && t("settings.drill-due")),
        isNode && wallet && to("limits", "settings.limits"),
        !app.state.desk && wallet && to("new-payee", "propose.title"),
        isNode && wallet && to("remove-payee", "removal.title"),
        app.state.role === "person" && wallet && to("rules-and-payees", "node-rules.title"),
        to("members", "settings.members"),
        to("devices", "settings.devices"),
        isNode && wallet && to("signed", "settings.signed")),
      await amounts(app),
      throttledNotice(),
      !app.state.desk && rows(
        canRing() && row(t("settings.ring"), "", ring),
        isApp && canRing() && row(t("ring.settings"), "", () => openSettings().catch(showFailure)),
        row(t("settings.lock"), "", () => app.lock())),
      el("p", { class: "foot" }, t("settings.coins", { coins: coins(status.network) })),
    ],
  };
}
settings.live = true;

export const update = (app) => (app.newer ? {
  title: t("update.title"),
  lead: t("update.lead"),
  back: app.home,
  body: [card(el("p", { class: "soft" }, t("update.fingerprint")), el("code", {}, app.newer.hash.match(/.{8}/g).join(" ")))],
  acts: [button(t("update.take"), () => app.newer.take()), button(t("update.later"), app.home, "no")],
} : app.home());
