// The warning that the owner acknowledges before this phone joins a wallet on mainnet.
import { button, card, el, field, notice, typed } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { atField } from "./joining.mjs";

export function mainnet(app, { sentence }, then) {
  const acknowledge = async () => {
    await atField("acknowledgement", () => app.phone.act("acknowledge", { typed: typed("acknowledgement") }));
    await then();
  };
  return {
    name: "mainnet",
    title: t("mainnet.title"),
    body: [
      notice("bad", el("p", {}, t("mainnet.unaudited")), el("p", {}, t("mainnet.loss"))),
      card(field("acknowledgement", t("mainnet.type", { sentence }), t("mainnet.once"))),
    ],
    acts: [button(t("do.continue"), acknowledge)],
  };
}
