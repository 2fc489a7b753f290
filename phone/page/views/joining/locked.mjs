// The lock screen. The node loads its journal after a biometric check; the share is unlocked only for an approval.
import { button, el, icon } from "../../dom.mjs";
import { unlock } from "../../passkey.mjs";
import { t } from "../../text.mjs";
import { connecting, waitingView } from "./joining.mjs";
import { byPhrase } from "./rewrap.mjs";

export async function locked(app) {
  const start = async (secret) => {
    if (!app.phone.hasWorker) await app.begun(); // a lock ends it
    await app.phone.act("live", { secret });
  };
  const open = async () => {
    const secret = await unlock(app.state.passkey);
    waitingView("opening", t("locked.opening"), t("locked.opening.lead"));
    try {
      await connecting(app, () => start(secret));
    } catch (error) {
      await app.go("locked", {}, { replace: true });
      throw error;
    }
    await app.go(location.hash.startsWith("#d=") ? "moved" : "home", {}, { replace: true });
  };
  if (app.phone.hasWorker && !(await app.phone.act("live")).needs_secret) return void (await connecting(app, app.home));
  if (app.connection === "not-joined") app.setConnection("locked");
  return {
    title: t("locked.title"),
    lead: t("locked.lead"),
    body: [el("div", { class: "lock" }, icon("key"))],
    acts: [button(t("locked.unlock"), open, "key"), byPhrase(app)],
  };
}
