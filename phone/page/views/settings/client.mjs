// Lets the owner name the client whose wallet service this phone asks.
import { button, card, facts, field, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { unlock } from "../../passkey.mjs";
import { t } from "../../text.mjs";
import { explained } from "../joining/joining.mjs";

export async function client(app) {
  const now = await app.phone.act("client", {});
  const leave = () => app.go("home", {}, { replace: true });
  const take = async () => {
    const name = typed("client");
    if (!name) throw new Failure(t("client.empty"), { field: "client" });
    const secret = await unlock(app.state.passkey);
    await app.phone.act("use-client", { name, secret }).catch((error) => {
      throw new Failure(error.code === "unknown-member" ? t("client.unknown") : explained(error), { field: "client" });
    });
    await app.known();
    await leave();
  };
  return {
    title: t("client.title"),
    lead: t("client.lead"),
    back: leave,
    body: [
      notice("warn", t("client.warning")),
      card(facts([[t("client.now"), now.client]]), field("client", t("client.name"), "")),
    ],
    acts: [button(t("client.use"), take, "key"), button(t("do.cancel"), leave, "quiet")],
  };
}
