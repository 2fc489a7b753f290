// Pairing: wait for all devices, approve the plan, compare the codes, and generate the key.
import { address, button, card, el, notice, qr, show } from "../../dom.mjs";
import { unlock } from "../../passkey.mjs";
import { t } from "../../text.mjs";
import { names } from "../../words.mjs";
import { save, saveSheet } from "../settings/backup.mjs";
import { clockNotices } from "../settings/devices.mjs";
import { PAIRING, codes, connecting, explained, forgetLink, waitingView } from "./joining.mjs";
import { mainnet } from "./mainnet.mjs";
import { plan } from "./plan.mjs";

const CLOCKS_MS = 2_000;

// Pass the worker's events to `tell` while `act` runs.
async function during(app, event, tell, act) {
  const heard = ({ detail }) => tell(detail);
  app.phone.addEventListener(event, heard);
  try {
    return await act();
  } finally {
    app.phone.removeEventListener(event, heard);
  }
}

export async function sit(app, link, secret, name) {
  const seats = el("ul", { class: "seats card", "aria-live": "polite" }, el("li", {}, t("pair.seat.empty")));
  const tell = ({ names: here, wanted }) => seats.replaceChildren(
    ...here.map((one) => el("li", { class: "here" }, t("pair.seat", { name: one }))),
    ...Array.from({ length: Math.max(0, wanted - here.length) }, () => el("li", {}, t("pair.seat.empty"))));
  waitingView("table", t("pair.waiting.title"), t("pair.waiting.lead"), PAIRING.others, seats, el("p", { class: "soft" }, t("join.valid")));
  try {
    const found = await during(app, "table", tell, () => app.phone.act("sit", { link, secret, name }));
    await app.known();
    if (found.mainnet) show(mainnet(app, found.mainnet, () => location.reload()));
    else if (found.agreed) approvedBefore(app, found);
    else review(app, found);
  } catch (error) {
    ended(explained(error));
  }
}

const refuse = (app, text) => async () => {
  await app.phone.act("differ");
  ended(text);
};

const review = (app, found) => show(plan(found, () => compare(app, found), refuse(app, t("pair.refused"))));

function compare(app, found, wrong = "") {
  const warnings = found.tries > 0 && notice("bad", t("codes.tries", { count: found.tries }));
  const shown = { ...found, wrong, warnings, step: PAIRING.code, back: () => review(app, found) };
  codes(shown, (typed) => agree(app, found, typed), refuse(app, t("pair.differ")));
}

// Devices whose clocks differ drop each other's messages. The node learns of that from the gateway's greeting.
async function watchClocks(app, place) {
  while (place.isConnected) {
    const status = await app.ask({ do: "status" }).catch(() => ({})); // the node starts once all codes are typed
    place.replaceChildren(...clockNotices(status));
    await new Promise((later) => setTimeout(later, CLOCKS_MS));
  }
}

async function agree(app, found, typed) {
  const secret = await unlock(app.state.passkey), before = app.connection;
  const said = el("p", { role: "status" }), clocks = el("div", { class: "stack" });
  const tell = ({ what, names: missing = [] }) => { said.textContent = t(`pair.progress.${what}`, { names: names(missing) }); };
  // Others may still have to type this phone's code.
  const own = found.own && el("p", { class: "soft" }, t("codes.reminder", { code: found.own.join(" ") }));
  waitingView("making", t("pair.making.title"), t("pair.making.lead"), PAIRING.ready, said, clocks, own);
  void watchClocks(app, clocks);
  try {
    const made = await during(app, "progress", tell, () => connecting(app, () => app.phone.act("agree", { typed, secret })));
    if (!made.wrong) return await ready(app, made);
    app.setConnection(before);
    return compare(app, found, made.wrong);
  } catch (error) {
    return ended(explained(error));
  }
}

// The owner approved before an interruption, and the approval still holds.
const approvedBefore = (app, found) => show({
  name: "agreed",
  step: PAIRING.code,
  title: t("pair.agreed.title", { wallet: found.wallet }),
  lead: t("pair.agreed.lead"),
  acts: [button(t("do.continue"), () => agree(app, found, {}), "key")],
});

function ended(text) {
  const anew = () => {
    forgetLink();
    location.reload();
  };
  show({
    name: "no-wallet",
    title: t("pair.ended.title"),
    body: [notice("bad", text), el("p", {}, t("pair.ended.next"))],
    acts: [button(t("do.retry"), () => location.reload()), button(t("join.link.another"), anew, "quiet")],
  });
}

async function ready(app, { wallet, backup }) {
  forgetLink();
  await app.known();
  if (!wallet) return app.home();
  const found = await app.ask({ do: "receive", wallet, index: 0 });
  return show({
    name: "first-address",
    step: PAIRING.ready,
    title: t("pair.ready.title", { wallet }),
    lead: t("pair.ready.lead"),
    body: [
      app.state.network === "mainnet" && notice("warn", t("pair.ready.small")),
      card(qr(found.qr, t("pair.ready.qr")), address(found.address)),
      el("p", {}, t("pair.ready.backup")),
    ],
    acts: [
      button(t("backup.sheet"), () => saveSheet(app, wallet)),
      button(t("pair.ready.save"), () => save(backup, wallet), "no"),
      button(t("do.done"), app.home, "quiet"),
    ],
  });
}
