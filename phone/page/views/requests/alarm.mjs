// A payment that this device refused, and that the others signed all the same.
import { hideable } from "../../amounts.mjs";
import { amount, banner, button, card, el, facts, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment } from "../../words.mjs";
import { freezing } from "./approval.mjs";
import { feeRows, payees } from "./spend.mjs";

export const alarmBanner = (app, one) => banner("bad", t(`alarm.${one.by}.title`), t("alarm.banner", { amount: hideable(one.sent_sats) }), () => app.go("alarm", { id: one.id }));

export async function alarm(app, { id }, isOld) {
  const one = (await app.phone.act("alarms")).alarms.find((known) => known.id === id);
  if (isOld()) return undefined;
  if (!one) return app.home();
  const dismiss = async () => {
    await app.phone.act("dismiss-alarm", { id });
    await app.home();
  };
  return {
    title: t(`alarm.${one.by}.title`),
    back: app.home,
    body: [
      notice("bad", el("p", {}, t("alarm.lead")), el("p", {}, t("alarm.advice"))),
      card(one.payments.length || !one.sent_sats ? payees(one) : amount(one.sent_sats), facts([...feeRows(one), [t("spend.wallet"), one.wallet], [t("alarm.when"), moment(one.at_ms)]])),
    ],
    acts: [
      freezing(app, one.wallet),
      button(t("alarm.show"), () => app.go("payment", { wallet: one.wallet, txid: one.txid }), "no"),
      button(t("alarm.dismiss"), dismiss, "quiet"),
    ],
  };
}
