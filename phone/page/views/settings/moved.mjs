// Changes the first device's address. Anybody can send a link, so the owner must confirm it.
import { button, card, command, el, facts, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { unlock } from "../../passkey.mjs";
import { forgetGateway } from "../../ringing.mjs";
import { t } from "../../text.mjs";
import { explained, forgetLink } from "../joining/joining.mjs";
import { gatewayAddress, linkField, linkOf, pinOf } from "../joining/links.mjs";

// Only the app's addresses have pins.
function keyNotice(before, where) {
  if (!pinOf(before) || !pinOf(where)) return "";
  if (pinOf(before) === pinOf(where)) return notice("good", t("moved.key.same"));
  return notice("bad", el("b", {}, t("moved.key.other")), el("p", {}, t("moved.key.other.when")));
}

// The worker reads an invitation leniently, and could find another address in it than this screen shows.
export function addressLink(text, invalid) {
  const link = linkOf(text, invalid);
  if (link.startsWith("#j=")) throw new Failure(t("moved.invitation"), { field: "link" });
  return link;
}

export async function moved(app, { link: scanned }) {
  const given = scanned ?? (location.hash.startsWith("#d=") ? location.hash : "");
  forgetLink();
  const leave = () => app.go(app.state.admission ? "admission" : "home", {}, { replace: true });
  const take = async () => {
    if (!typed("link")) throw new Failure(t("moved.empty"), { field: "link" });
    const link = addressLink(typed("link")), before = app.state.door;
    const secret = await unlock(app.state.passkey);
    await app.phone.act("move", { link, secret }).catch((error) => {
      throw new Failure(error.code === "invalid-link" ? explained(error) : error.message, { field: "link" });
    });
    await app.known();
    if (app.state.door !== before) forgetGateway();
    app.chores.reset();
    await leave();
  };
  const next = el("div", { class: "stack", "aria-live": "polite" });
  const showNext = (text) => {
    next.replaceChildren();
    const where = addressLink(text).slice(3).split("/")[0];
    next.append(facts([[t("moved.new"), gatewayAddress(where)]]), keyNotice(app.state.door, where));
  };
  const preview = (text) => {
    try {
      showNext(text);
    } catch {
      // The owner may still be typing, and the button reports what is wrong.
    }
  };
  preview(given);
  return {
    title: t("moved.title"),
    lead: t("moved.lead"),
    back: leave,
    body: [
      notice("warn", t("moved.warning")),
      card(
        facts([[t("moved.now"), app.state.door && gatewayAddress(app.state.door)]]),
        el("div", { oninput: () => preview(typed("link")) }, linkField({ label: t("moved.link"), value: given, take: showNext })),
        next),
      command("assent phone link", t("moved.how")),
    ],
    acts: [button(t("moved.use"), take, "key"), button(t("do.cancel"), leave, "quiet")],
  };
}
