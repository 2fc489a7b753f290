// Android deletes the app's key with the screen lock. The seed phrase then gets a new one, and the journal stays.
import { button, card, command, el, folded } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { make } from "../../passkey.mjs";
import { PHONE_OPTIONS, isApp } from "../../system.mjs";
import { t } from "../../text.mjs";
import { connecting, explained } from "./joining.mjs";
import { phraseField, typedPhrase } from "./phrase.mjs";

// The way here. It is always offered, because Android reports a lost key in several ways.
export const byPhrase = (app) => isApp && button(t("rewrap.title"), () => app.go("rewrap"), "quiet");

export function rewrap(app) {
  const { name, role, stage } = app.state;
  const unlock = async () => {
    const words = typedPhrase();
    await app.begun(); // no worker runs after a lock
    await app.phone.act("rewrap", { words }).catch((error) => {
      throw new Failure(error.code === "wrong-seed" ? t("rewrap.wrong") : explained(error), { field: "words" });
    });
    const { passkey, secret } = await make(name);
    await app.phone.act("rewrap", { words, passkey, secret: secret.slice() });
    await app.known();
    if (app.state.stage !== "member") {
      secret.fill(0);
      app.setConnection("not-joined");
      return app.go("join", {}, { replace: true });
    }
    await connecting(app, () => app.phone.act("live", { secret }));
    return app.home();
  };
  const replace = `assent member replace ${name}${role === "person" ? "" : " --lost"} ${PHONE_OPTIONS}`;
  return {
    title: t("rewrap.title"),
    lead: t("rewrap.lead"),
    back: app.back,
    body: [card(phraseField()), folded(t("rewrap.none"), el("p", {}, t("rewrap.none.how")), stage === "member" && command(replace))],
    acts: [button(t("locked.unlock"), unlock, "key")],
  };
}
