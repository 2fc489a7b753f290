// The connection to a second coordinator, without which the first device could hold back a freeze or a refusal.
import { banner, button, card, command, el, facts, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { firstDevice, quoted } from "../../words.mjs";
import { explained } from "../joining/joining.mjs";
import { gatewayAddress, linkField } from "../joining/links.mjs";
import { addressLink } from "./moved.mjs";

const both = (app) => ({ first: firstDevice(), name: quoted(app.state.second.name) });

function standing({ state, otherConnection }) {
  if (!state.second.door) return "missing";
  return otherConnection || "connecting";
}

// The banner of the home view, while the wallet has a second coordinator that this phone does not reach.
export function secondBanner(app) {
  if (!app.state.second || app.state.rescuer) return false;
  const now = standing(app), isShown = now === "missing" || (now === "down" && !app.isCutOff);
  return isShown && banner("warn", t(`second.${now}`, both(app)), t("second.risk", both(app)), () => app.go("second"));
}

// The card of the devices view.
export function secondCard(app) {
  if (!app.state.second) return card(el("h2", {}, t("second.none")), el("p", { class: "soft" }, t("second.none.text", { first: firstDevice() })));
  const now = standing(app);
  return card(
    el("h2", {}, t(`second.${now}`, both(app))),
    el("p", { class: "soft" }, t(now === "up" ? "second.up.text" : "second.risk", both(app))),
    button(t(now === "missing" ? "second.title" : "second.change"), () => app.go("second"), "quiet"));
}

export function second(app) {
  const { door } = app.state.second;
  const take = async () => {
    if (!typed("link")) throw new Failure(t("second.empty", both(app)), { field: "link" });
    const link = addressLink(typed("link"), "second.invalid");
    await app.phone.act("add-gateway", { link, secret: await app.secret() }).catch((error) => {
      throw new Failure(error.code === "invalid-link" ? explained(error) : error.message, { field: "link" });
    });
    await app.known();
    await app.go("devices", {}, { replace: true });
  };
  return {
    title: t("second.title"),
    lead: t(door ? "second.lead.known" : "second.lead", both(app)),
    back: app.back,
    body: [
      command("assent stop\nassent phone setup\nassent run --background\nassent phone link", t("second.how", both(app))),
      card(facts([[t("moved.now"), door && gatewayAddress(door)]]), linkField({ label: t("second.link"), value: "" })),
      notice("warn", t("second.warning")),
    ],
    acts: [button(t("second.use"), take, "key"), button(t("do.cancel"), app.back, "quiet")],
  };
}
