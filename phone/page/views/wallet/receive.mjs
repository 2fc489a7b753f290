// A receiving address. The first device hands out its index, and this device derives it, within the scanned range.
import { money } from "../../amounts.mjs";
import { address, button, card, el, field, notice, qr, typed } from "../../dom.mjs";
import { copy as toClipboard } from "../../system.mjs";
import { t } from "../../text.mjs";
import { firstDevice } from "../../words.mjs";
import { hasChannels } from "./channels.mjs";
import { lightningWallets } from "./lightning.mjs";
import { typedAmount, unitChoice } from "./send.mjs";
import { claim } from "../requests/spend.mjs";

// Without the first device, this device knows only of the addresses that signed payments have used.
const unreachable = (app, wallet, error) => ({
  title: t("receive.title", { wallet }),
  back: app.home,
  body: [notice("warn", t("receive.no-address"), " ", error.message)],
  acts: [
    button(t("do.retry"), app.again),
    error.code !== "wallet-moved" && button(t("receive.older"), () => app.go("receive", { wallet, taken: {} }, { replace: true }), "quiet"),
  ],
});

// `taken` is the reply to `new-address`, and `link` that to `payment-link` with its `label`.
export async function receive(app, { wallet, taken, link }, isOld) {
  if (!taken) {
    try {
      taken = await app.phone.act("new-address", { wallet });
    } catch (error) {
      return unreachable(app, wallet, error);
    }
    if (isOld()) return undefined;
    history.replaceState({ name: "receive", args: { wallet, taken } }, ""); // going back here takes no other
  }
  let found;
  try {
    found = await app.ask({ do: "receive", wallet, index: taken.index });
  } catch (error) {
    if (error.code !== "wallet-moved") throw error;
    return unreachable(app, wallet, error); // this device's own node knows it, whatever the first device says
  }
  const text = link?.uri ?? found.address;
  const copied = el("p", { class: "foot", role: "status" });
  const copy = async () => {
    await toClipboard(text);
    copied.textContent = t("receive.copied");
  };
  const share = () => navigator.share({ text }).catch((error) => error.name === "AbortError" || copy());
  const [lightning] = hasChannels() && app.state.may?.send !== false ? await lightningWallets(app, 30_000) : [];
  const next = taken.is_reserved ? undefined : { index: found.index + 1 };
  return {
    title: t("receive.title", { wallet }),
    lead: found.network === "mainnet" ? t("receive.lead") : t("receive.lead.test", { network: found.network }),
    back: app.home,
    body: [
      (taken.is_unsafe || found.is_unsafe) && notice("bad", t("receive.unsafe")),
      taken.is_old_copy && notice("warn", t("receive.old-copy", { first: firstDevice() })),
      taken.is_reused && notice("warn", t("receive.reused", { first: firstDevice() })),
      !taken.is_reserved && notice("warn", t("receive.shared", { first: firstDevice() })),
      el("section", { class: "card receiving" },
        link?.sats > 0 && el("b", {}, money(link.sats)),
        claim("receive.labelled", link?.label),
        qr(link?.qr ?? found.qr, t("receive.qr", { address: found.address })),
        address(found.address)),
      link?.label && !link.is_label_stored && el("small", {}, t("receive.label-lost", { first: firstDevice() })),
      el("small", {}, t("receive.wait")),
      copied,
    ],
    acts: [
      el("div", { class: "side-by-side" }, navigator.share && button(t("receive.share"), share), button(t("receive.copy"), copy, navigator.share ? "no" : "")),
      button(t(link ? "receive.change" : "receive.add"), () => app.go("request", { wallet, taken: { ...taken, index: found.index }, link }, { replace: true }), "quiet"),
      lightning && button(t("lightning.instead"), () => app.go("new-invoice", { wallet, holder: lightning.holder }), "quiet"),
      button(t("receive.another"), () => app.go("receive", { wallet, taken: next }, { replace: true }), "link"),
    ],
  };
}

export function request(app, { wallet, taken, link }) {
  const toAddress = (made) => app.go("receive", { wallet, taken, link: made }, { replace: true });
  const make = async () => {
    const form = { label: typed("label"), typed: typed("amount"), unit: typed("unit") };
    await toAddress({ ...(await app.phone.act("payment-link", { wallet, index: taken.index, amount: typedAmount(), label: form.label })), ...form });
  };
  return {
    title: t("request.title"),
    lead: t("request.lead"),
    back: () => toAddress(link),
    body: [card(
      field("amount", t("send.amount"), "", { inputmode: "decimal", value: link?.typed }, unitChoice(link?.unit)),
      field("label", t("request.label"), t("request.label.hint"), { value: link?.label, maxlength: 100, autocapitalize: "sentences" }))],
    acts: [button(t("request.show"), make)],
  };
}
