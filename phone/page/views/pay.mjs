// Paying: enter the payee and amount, review the first device's draft as this phone parsed it, and approve exactly that.
import { button, card, choice, el, field, notice } from "../dom.mjs";
import { scan } from "../scan.mjs";
import { moment, plain } from "../words.mjs";
import { clock } from "./clock.mjs";
import { STATES } from "./money.mjs";
import { seen } from "./outcome.mjs";
import { spend } from "./payment.mjs";
import { confirm, summary } from "./progress.mjs";

const typed = (id) => document.getElementById(id).value.trim();

export async function pay(app, { wallet, to = "", amount = "", unit = "sat", within = "6", note = "" }) {
  const scanned = async () => { document.getElementById("to").value = (await scan()) || typed("to"); };
  const draft = async () => {
    const form = { wallet, to: typed("to"), amount: typed("amount"), unit: typed("unit"), within: typed("within"), note: typed("note") };
    const much = /\d$/.test(form.amount) ? `${form.amount}${form.unit}` : form.amount;
    const order = { wallet, to: form.to, amount: much, within: Number(form.within), note: form.note };
    const found = await app.phone.act("draft", order);
    history.replaceState({ name: "pay", args: form }, "");
    await app.go("review", { ...found, order });
  };
  return {
    title: `Pay from “${wallet}”`,
    back: app.home,
    body: [
      card(field("to", "To", "An address, a bitcoin: link, or a Lightning invoice.", { value: to }), button("Scan a QR code", scanned, "quiet")),
      card(
        el("div", { class: "pair" },
          field("amount", "Amount", "Leave it empty if link or invoice says it.", { inputmode: "decimal", value: amount }),
          choice("unit", "Unit", [["sat", "sat"], ["btc", "BTC"]], unit)),
        choice("within", "Should arrive", [["2", "as soon as it can"], ["6", "in about an hour"], ["144", "within a day, for less"]], within)),
      card(field("note", "Note", "Optional. Those who approve see it.", { value: note, maxlength: 200, autocapitalize: "sentences" })),
    ],
    acts: [button("Show the payment", draft)],
  };
}

// An equal payment is on the network, so the owner must say that a second one is wanted.
function repeated(app, { earlier, order }) {
  const again = async () => app.go("review", { ...(await app.phone.act("draft", { ...order, again: true })), order }, { replace: true });
  return {
    title: "This was paid already",
    lead: `An equal payment was started on ${moment(earlier.created_ms)}, and is ${STATES[earlier.status]}.`,
    back: app.back,
    body: [card(summary(earlier))],
    acts: [
      button("Show that payment", () => app.go("progress", { wallet: order.wallet, id: earlier.id }, { replace: true })),
      !order.to.match(/^(lightning:)?ln/i) && button("Pay a second time", again, "no"),
    ],
  };
}

export async function review(app, one) {
  if (!one.payments) return repeated(app, one);
  const yes = async () => {
    const { id, payment } = await confirm(app, one);
    if (id) seen.set(id, one);
    if (!payment) await (id ? app.go("outcome", { id }, { replace: true }) : app.go("money", { wallet: one.wallet }, { replace: true }));
  };
  const doubt = one.invoices.length > 0 && (await clock(app, "An invoice is paid"));
  const twice = one.invoices.length > 0
    ? `Coins for this invoice were signed away or paid on ${moment(one.paid_s * 1000)}. The provider could take both payments.`
    : `The same amount to this payee was signed or paid on ${moment(one.paid_s * 1000)}. This may be a second payment.`;
  return {
    title: "Pay this?",
    lead: "This phone has read the transaction: it pays what you typed, and nobody else.",
    back: app.back,
    body: [doubt, one.paid_s > 0 && notice("bad", twice), one.notices.map((line) => notice("wait", plain(line))), spend({ ...one, client: app.state.name })],
    acts: [!doubt && button("Pay with face or finger", yes, "yes"), button("Cancel", app.home, "no")],
  };
}
