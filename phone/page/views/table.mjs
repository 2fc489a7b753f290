// Pairing: wait for all devices, approve the plan, and generate the key.
import { button, card, el, notice, show } from "../dom.mjs";
import { unlock } from "../passkey.mjs";
import { save } from "./backup.mjs";
import { mainnet } from "./mainnet.mjs";
import { plan } from "./plan.mjs";
import { shown } from "./receive.mjs";

// Show a progress view, updated by events, while a worker action runs.
async function during(app, event, view, tell, act) {
  const heard = ({ detail }) => tell(detail);
  show({ acts: [], ...view });
  app.phone.addEventListener(event, heard);
  try {
    return await act();
  } finally {
    app.phone.removeEventListener(event, heard);
  }
}

export async function sit(app, link, secret, name) {
  const seats = el("ul", { class: "seats", "aria-live": "polite" });
  const tell = ({ names, wanted }) => seats.replaceChildren(
    ...names.map((one) => el("li", { class: "here" }, one)),
    ...Array.from({ length: Math.max(0, wanted - names.length) }, () => el("li", {}, "not here yet")));
  const waiting = { name: "table", title: "Waiting for the others", lead: "Every device must join with the invitation. Keep this page open.", body: [card(seats)] };
  try {
    const found = await during(app, "table", waiting, tell, () => app.phone.act("sit", { link, secret, name }));
    if (found.mainnet) show(mainnet(app, found.mainnet, () => location.reload()));
    else agree(app, found);
  } catch (error) {
    ended(error.message);
  }
}

function agree(app, found, wrong = "") {
  const yes = async (typed) => {
    const secret = await unlock(app.state.passkey);
    const said = el("p", { class: "soft", role: "status" });
    const making = {
      name: "making", title: "Making the key", lead: "It never exists in one place: each device makes its own share. Keep this page open.",
      body: [el("progress", { "aria-label": "Making the key" }), said],
    };
    try {
      const made = await during(app, "progress", making, ({ what }) => { said.textContent = what; }, () => app.phone.act("agree", { typed, secret }));
      if (made.wrong) agree(app, found, made.wrong);
      else await ready(app, made);
    } catch (error) {
      ended(error.message);
    }
  };
  const no = async () => {
    await app.phone.act("differ");
    ended("You said that this is not the wallet you agreed on. The set-up has ended on all devices.");
  };
  show(found.agreed ? again(found, yes) : plan(found, yes, no, wrong));
}

// The owner approved before an interruption, and the approval still holds.
const again = ({ wallet }, yes) => ({
  name: "agreed",
  title: `You approved “${wallet}” already`,
  lead: "The key is made once all have approved.",
  acts: [button("Continue with face or finger", () => yes({}))],
});

const ended = (text) => show({
  name: "no-wallet",
  title: "There is no wallet yet",
  body: [notice("bad", text), el("p", {}, "This phone keeps its key, and can rejoin the pairing.")],
  acts: [button("Continue", () => location.reload())],
});

async function ready(app, { wallet, backup }) {
  history.replaceState(history.state, "", location.pathname);
  await app.known();
  if (!wallet) {
    await app.home();
    return;
  }
  const found = await app.ask({ do: "receive", wallet, index: 0 });
  show({
    name: "first-address",
    title: `“${wallet}” is ready`,
    lead: "This is its first address. Send money there once every one of your devices shows the same.",
    body: [shown(found), notice("wait", "Keep a copy of the backup outside of all devices. It is private, not secret."),
      app.state.network === "mainnet" && notice("wait", "Send only a small amount until you have finished the checklist that the first device shows.")],
    acts: [button("Save a copy of the backup", () => save(backup, wallet)), button("Done", app.home, "quiet")],
  });
}
