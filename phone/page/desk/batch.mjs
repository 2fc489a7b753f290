// One payment to all payees of a CSV file. Python reads the file and checks the draft; this only shows them.
import { fiat, money, price } from "../amounts.mjs";
import { amount, button, card, details, el, facts, field, notice, typed } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { t } from "../text.mjs";
import { chosenDays, expiry, expiryChoice } from "../views/wallet/expiry.mjs";
import { MAX_FILE_BYTES, inBase64 } from "../views/files.mjs";
import { notices, redraft, sendButton, speeds, whoApproves } from "../views/wallet/review.mjs";
import { claim, coinRows, detailRows, feeRows, totalRow, warnings } from "../views/requests/spend.mjs";
import { payeeList } from "../views/requests/who.mjs";
import { firstDevice, grouped, moment, visible } from "../words.mjs";

// The reader's own line, which names the row. The catalogue's text for its code would not.
const readersLine = (line) => visible(line).replace(/`([^`]*)`/g, (_, text) => t("text.quoted", { text })).replace(/(?<=\d)_(?=\d{3}(?:_\d{3})* ?sat)/g, "\u202f");

function reworded(error) {
  if (error.field === "file" && error.facts) return new Failure(readersLine(error.facts.error), error);
  return error.code === "insufficient-funds" ? new Failure(t("desk.batch.too-much")) : error;
}

export function batch(app) {
  const read = async () => {
    const input = document.getElementById("file"), [file] = input.files;
    if (!file) throw new Failure(t("desk.batch.no-file"), { field: "file" });
    if (file.size > MAX_FILE_BYTES) throw new Failure(t("desk.batch.too-large"), { field: "file" });
    try {
      const order = { wallet: app.wallet, file: await inBase64(file), file_name: file.name, note: typed("note"), rate: typed("rate"), within: 6, days: chosenDays() };
      await app.go("batch-review", { ...(await app.phone.act("draft-batch", order)), order });
    } catch (error) {
      if (error.field === "file") input.value = ""; // a browser does not read a file again that was corrected meanwhile
      throw reworded(error);
    }
  };
  return {
    title: t("desk.batch.title", { wallet: app.wallet }),
    lead: t("desk.batch.lead"),
    body: [
      card(
        field("file", t("desk.batch.file"), "", { type: "file", accept: ".csv,.tsv,.txt,text/csv" }),
        field("note", t("send.note"), t("send.note.hint"), { maxlength: 200, autocapitalize: "sentences" }),
        field("rate", t("speed.own"), t("desk.batch.rate.hint"), { inputmode: "decimal", maxlength: 20 }),
        expiryChoice()),
      card(el("h2", {}, t("desk.batch.format")), el("p", {}, t("desk.batch.format.text")), el("pre", {}, el("code", {}, t("desk.batch.example")))),
    ],
    acts: [button(t("desk.batch.read"), read)],
  };
}

const payeeCount = (count) => t("desk.payee-count", { count, number: grouped(count) });

function repeated(app, { earlier, order }) {
  return {
    title: t("desk.batch.repeat"),
    lead: t("desk.batch.repeat.lead"),
    back: app.back,
    body: [card(amount(earlier.sent_sats), facts([
      [t("desk.nav.payees"), grouped(earlier.outputs.length)], [t("repeat.started"), moment(earlier.created_ms)], [t("repeat.status"), t(`stage.${earlier.stage}.short`)],
    ]))],
    acts: [
      button(t("repeat.show"), () => app.go("payment", { wallet: order.wallet, id: earlier.id }, { replace: true })),
      button(t("repeat.again"), () => redraft(app, { ...order, again: true }), "no"),
    ],
  };
}

const rowsOf = ({ rows, payments }) => payeeList(payments.map((paid, at) => ({ ...paid, line: rows[at].line })), { source: "file" });

export async function batchReview(app, one) {
  if (!one.payments) return repeated(app, one);
  const value = fiat(one.sent_sats + one.fee_sats, await price(app));
  return {
    title: t("desk.batch.review", { payees: payeeCount(one.rows.length), amount: money(one.sent_sats) }),
    back: app.back,
    body: [
      one.paid_s > 0 && notice("bad", t("desk.batch.twice", { time: moment(one.paid_s * 1000) })),
      one.earlier && notice("info", t("review.continues", { time: moment(one.earlier.created_ms), first: firstDevice() })),
      one.file_warnings.length > 0 && notice("warn", one.file_warnings.map((line) => el("p", {}, readersLine(line)))),
      notices(one),
      warnings(one),
      card(el("h2", {}, el("bdi", {}, visible(one.order.file_name))), claim("spend.note", one.note), rowsOf(one)),
      card(
        facts([[t("desk.nav.payees"), grouped(one.rows.length)], [t("desk.batch.sum"), money(one.sent_sats)], ...feeRows(one), ...coinRows(one), totalRow(one)]),
        value && el("small", {}, value),
        expiry(one),
        !one.earlier && speeds(app, one)),
      whoApproves(one),
      details(el("p", { class: "soft" }, t("review.checked")), facts(detailRows(one))),
    ],
    acts: [sendButton(app, one), button(t("do.cancel"), app.home, "no")],
  };
}
batchReview.live = true;
batchReview.dated = true;
