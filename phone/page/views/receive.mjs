// A receiving address. The first device hands out its index, and this phone derives it, within the scanned range.
import { address, button, card, el, notice, qr } from "../dom.mjs";
import { MONEY, plain } from "../words.mjs";

export function shown(found) {
  return card(qr(found.qr, `QR code of the address ${found.address}`), address(found.address));
}

// Without the first device, this phone knows only of the addresses that signed payments have used.
const unreachable = (app, wallet, error) => ({
  title: `Receive into “${wallet}”`,
  back: app.back,
  body: [notice("wait", `No new address was handed out: ${plain(error.message)}`)],
  acts: [
    button("Try again", app.again),
    button("Show one that may be used already", () => app.go("receive", { wallet, taken: {} }, { replace: true }), "quiet"),
  ],
});

export async function receive(app, { wallet, taken }) {
  if (!taken) {
    try {
      taken = await app.phone.act("new-address", { wallet });
    } catch (error) {
      return unreachable(app, wallet, error);
    }
    history.replaceState({ name: "receive", args: { wallet, taken } }, ""); // going back here takes no other
  }
  const found = await app.ask({ do: "receive", wallet, index: taken.index });
  const copied = el("p", { class: "soft", role: "status" });
  const next = taken.is_reserved ? undefined : { index: found.index + 1 };
  return {
    title: `Receive into “${wallet}”`,
    lead: `For ${MONEY[found.network]} on ${found.network} only. Compare the address with another of your devices.`,
    back: app.back,
    body: [
      !taken.is_reserved && notice("wait", "This address is yours, but somebody else may get it too: the first device is off, or needs an upgrade."),
      shown(found),
      copied,
    ],
    acts: [
      button("Copy the address", async () => { await navigator.clipboard.writeText(found.address); copied.textContent = "Copied."; }),
      button("Another address", () => app.go("receive", { wallet, taken: next }, { replace: true }), "quiet"),
    ],
  };
}
