// Freezes a wallet on this device or on all devices, and thaws it.
import { button, card, el, facts, notice } from "../dom.mjs";
import { day, length, names } from "../words.mjs";

const THREE_DAYS_MS = 3 * 24 * 3_600_000;

function everywhere(found) {
  const { taken, not_heard_of: missing } = found;
  const held = Object.entries(taken).map(([name, one]) => [name, one.left_ms ? `frozen for ${length(one.left_ms)}` : "NOT frozen"]);
  return facts([...held, ...missing.map((name) => [name, "no answer yet"])]);
}

function acts(app, one) {
  const freeze = (everywhere_ms) => async () => {
    await app.ask({ do: "freeze", wallet: one.name, everywhere_ms });
    await app.again();
  };
  return [
    !one.frozen_by_owner && button("Freeze on this device", freeze(0), "no"),
    !one.frozen_everywhere && button("Freeze on all devices for 3 days", freeze(THREE_DAYS_MS), "wrong"),
    one.frozen_by_owner && button("Thaw with face or finger", async () => { await app.proven({ do: "thaw", wallet: one.name }); await app.again(); }, "quiet"),
  ];
}

function wallet(app, one) {
  return card(
    el("h2", {}, one.name),
    one.frozen ? notice("bad", one.frozen_by_owner ? "Frozen by you: this device signs no payment of it." : one.frozen) : el("p", { class: "soft" }, "Not frozen. To freeze it stops payments, and no coin moves."),
    one.frozen_by.map(({ who, left_ms }) => notice("wait", `${who} froze it too, for ${length(left_ms)} more. Nobody can end that earlier.`)),
    one.frozen_everywhere && everywhere(one.frozen_everywhere),
    facts([["Last drill", one.drill_passed_ms ? day(one.drill_passed_ms) : "never"]]),
    el("div", { class: "stack" }, acts(app, one)),
    el("button", { type: "button", class: "quiet", onclick: () => app.go("backup", { wallet: one.name }) }, "Save a copy of its backup"));
}

let lentUntil = 0;

// A drill signs without paying, so it needs the share unlocked.
function drill(app) {
  const lend = async () => {
    const { lent_ms: ms } = await app.proven({ do: "lend" });
    lentUntil = Date.now() + ms;
    await app.again();
  };
  return card(el("h2", {}, "Drill"), el("p", {}, "A drill shows that every share still signs. Nothing is paid."),
    Date.now() < lentUntil
      ? notice("good", `Ready for ${length(lentUntil - Date.now())}: run “assent drill” on the first device.`)
      : button("Take part in a drill", lend, "quiet"));
}

export async function safety(app) {
  const { wallets } = await app.ask({ do: "wallets" });
  return {
    title: "Freeze and recover",
    lead: "Anybody who holds this phone unlocked can freeze. To thaw takes your face or finger.",
    back: app.back,
    body: [
      wallets.map((one) => wallet(app, one)),
      drill(app),
      card(el("h2", {}, "A new phone"), el("p", {}, `Close the app here. Run “assent phone link ${app.state.name}” on the first device, and open that link on the new phone. Once that has signed, delete the app here.`),
        el("h2", {}, "If this phone is lost"), el("p", {}, "Freeze the wallet from any other device first, then do the same."),
        el("h2", {}, "If it was stolen, and its code is known"), el("p", {}, "Freeze from another device, and move the coins to a new wallet: a device cannot be taken out of this one.")),
    ],
  };
}
safety.live = true;

// After “Something is wrong”.
export async function frozen(app, { wallet: name }) {
  const one = (await app.ask({ do: "wallets" })).wallets.find((known) => known.name === name);
  const missing = one.frozen_everywhere?.not_heard_of ?? [];
  return {
    title: "Rejected, and frozen",
    lead: `This device signs nothing from “${name}” until you thaw it.`,
    body: [
      !one.frozen_everywhere && notice("bad", "The other devices could still sign. If you do not know who asked, freeze them as well."),
      one.frozen_everywhere && card(el("h2", {}, missing.length ? `Waiting for ${names(missing)}` : "All devices have answered"), everywhere(one.frozen_everywhere)),
      el("p", { class: "soft" }, "A freeze on all devices ends by itself, nobody can end it earlier, and you can do it once in 30 days."),
    ],
    acts: [
      !one.frozen_everywhere && button("Freeze on all devices for 3 days", async () => { await app.ask({ do: "freeze", wallet: name, everywhere_ms: THREE_DAYS_MS }); await app.again(); }, "wrong"),
      button("Done", app.home, "quiet"),
    ],
  };
}
frozen.live = true;
