// A receiving address.
import { address, button, card, el, qr } from "../dom.mjs";
import { MONEY } from "../words.mjs";

export function shown(found) {
  return card(qr(found.qr, `QR code of the address ${found.address}`), address(found.address));
}

export async function receive(app, { wallet, index }) {
  // The first device knows which addresses are used. The address is derived here, and only within the scanned range.
  const at = (place) => app.ask({ do: "receive", wallet, index: place });
  const unused = async () => at((await app.phone.act("holdings", { wallet, fresh: false })).next_receive).catch(() => at());
  const found = await (index === undefined ? unused() : at(index));
  const copied = el("p", { class: "soft", role: "status" });
  const another = (place) => () => app.go("receive", { wallet, index: place }, { replace: true });
  return {
    title: `Receive into “${wallet}”`,
    lead: `For ${MONEY[found.network]} on ${found.network} only. Compare the address with another of your devices.`,
    back: app.back,
    body: [shown(found), copied],
    acts: [
      button("Copy the address", async () => { await navigator.clipboard.writeText(found.address); copied.textContent = "Copied."; }),
      button("Another address", another(found.index + 1), "quiet"),
    ],
  };
}
