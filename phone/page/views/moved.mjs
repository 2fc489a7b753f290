// Changes the first device's address. Anybody can send a link, so the owner must confirm it.
import { button, card, facts, field } from "../dom.mjs";
import { unlock } from "../passkey.mjs";

export async function moved(app) {
  const given = location.hash.startsWith("#d=") ? location.hash : "";
  const form = field("link", "The link", "“assent phone link” on the first device shows it.", { inputmode: "url", value: given });
  history.replaceState(history.state, "", location.pathname);
  const leave = () => app.go(app.state.admission ? "admission" : "home", {}, { replace: true });
  const take = async () => {
    await app.phone.act("move", { link: form.querySelector("input").value, secret: await unlock(app.state.passkey) });
    await app.known();
    await leave();
  };
  return {
    title: "Where the first device is",
    lead: "Change this only if you moved or replaced it. A wrong address cuts this phone off, and reveals your wallet to an unknown server.",
    back: leave,
    body: [card(facts([["Now", app.state.door]]), form)],
    acts: [button("Use it, with face or finger", take)],
  };
}
