// A payment request, as parsed by this device's own node, with three buttons of equal size.
import { amount, button, card, el, facts, icon, notice } from "../dom.mjs";
import { asker, grouped, length, plain, quoted, reason, sats, short } from "../words.mjs";
import { answers, approvalsOf, claim, payee } from "./answers.mjs";
import { carry } from "./carry.mjs";
import { outcome, seen } from "./outcome.mjs";

const percent = (part, whole) => (whole ? ` (${((100 * part) / whole).toFixed(part * 100 < whole ? 1 : 0)} %)` : "");

function paid(one) {
  if (one.payments.length === 0) return [el("p", { class: "amount" }, "Nobody is paid"), el("p", {}, "All of it stays in this wallet.")];
  const [only] = one.payments;
  const total = amount(one.sent_sats);
  if (one.payments.length === 1) return [total, el("p", { class: "soft to" }, "to"), payee(only)];
  return [
    total,
    el("p", { class: "soft to" }, `to ${one.payments.length} payees`),
    el("ul", { class: "payees", tabindex: "0", "aria-label": "The payees" }, one.payments.map((each) => el("li", {}, el("b", {}, sats(each.amount_sats)), payee(each)))),
  ];
}

const says = ({ note, origin, more_names: more }) =>
  Boolean(note || origin || more) && el("div", { class: "says" },
    more > 0 && el("p", { class: "claim" }, `The requester says: ${more} more payees have names, which did not fit.`),
    note && claim("note", note),
    origin && claim("entered on", origin));

// The transaction's effects, as parsed by this device.
export const spend = (one) => [
  one.warnings.length > 0 && notice("bad", one.warnings.map((line) => el("p", {}, plain(line)))),
  card(
    paid(one),
    facts([
      ...(one.invoices ?? []).flatMap((invoice) => [
        ["Its invoice", sats(invoice.amount_sats), invoice.words && el("span", { class: "soft" }, el("bdi", {}, quoted(invoice.words)), ", checked by nobody")],
        ["For the provider", sats(invoice.provider_fee_sats)],
        ["If it is not paid", `the coins can come back from block ${grouped(invoice.refund_height)} on`],
      ]),
      ["Fee", sats(one.fee_sats), percent(one.fee_sats, one.sent_sats)],
      ["Comes back", one.change_sats > 0 && [sats(one.change_sats), el("span", { class: "own" }, icon("check"), "to this wallet's own address")]],
      ["Leaves in all", sats(one.sent_sats + one.fee_sats)],
      ["From", one.wallet],
    ]),
    one.requester_says && says(one.requester_says),
  ),
];

// If the policy requires it, the owner types a number from the requesting device, which shows that they saw both screens.
function numberField(one) {
  const typed = el("input", { id: "number", inputmode: "numeric", autocomplete: "off", maxlength: 7, placeholder: "000 000" });
  return [typed, card(el("label", { for: "number" }, `The number that ${asker(one.client)} shows for this payment`), typed,
    el("small", {}, "Find it there with ", el("code", {}, "assent payments"), ", or on the phone that asked."))];
}

export async function payment(app, { id }) {
  const [one] = (await app.ask({ do: "pending" })).pending.filter((known) => known.id === id);
  if (!one) return outcome(app, { id });
  seen.set(id, one);
  const answer = (yes, number) => async () => {
    const said = { do: "answer", id, yes, number };
    await (yes ? app.proven(said) : app.ask(said));
    await app.go("outcome", { id }, { replace: true });
  };
  const [typed, field] = one.number ? numberField(one) : [];
  const yes = () => {
    const number = document.getElementById("number")?.value.replace(/\D/g, "") ?? "";
    if (typed && number.length !== 6) {
      document.getElementById("number").focus();
      throw new Error(`Type the six digits that ${asker(one.client)} shows.`);
    }
    return answer(true, number)();
  };
  const wrong = async () => {
    await app.ask({ do: "answer", id, yes: false }).catch(() => {}); // the request may have just ended; freeze anyway
    await app.ask({ do: "freeze", wallet: one.wallet });
    await app.go("frozen", { wallet: one.wallet }, { replace: true });
  };
  const holdsShare = app.state.role === "node";
  return {
    title: `${asker(one.client)} asks to pay`,
    back: app.home,
    small: holdsShare,
    below: carry(app, id),
    body: [
      spend(one),
      field,
      card(facts([
        ["Why you are asked", one.reasons.length > 0 && one.reasons.map((why) => el("div", {}, reason(why)))],
        ["Time left", length(one.expires_at_ms - Date.now())],
        ...answers(await approvalsOf(app, one)),
        ["Match words", el("b", {}, one.match_words), el("span", { class: "soft" }, "every screen shows the same")],
        ["Request", el("code", {}, short(one.id))],
      ])),
    ],
    acts: [
      button("Approve with face or finger", yes, "yes"),
      button("Reject", answer(false), "no"),
      holdsShare && button("Something is wrong", wrong, "wrong"),
    ],
  };
}
payment.live = true;
