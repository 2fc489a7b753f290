// The whole history: search, filters, pages, and the CSV export.
import { button, card, choice, el, fault, field, showFailure } from "../dom.mjs";
import { t } from "../text.mjs";
import { grouped } from "../words.mjs";
import { entryTable, totalsOf } from "./entries.mjs";
import { pager } from "./paging.mjs";
import { totals } from "./table.mjs";

const DIRECTIONS = ["", "in", "out", "unpaid"], FOLLOW_EVERY_MS = 15_000;

// What was asked last, so that the way back from a payment finds the same page.
const asked = { query: "", direction: "", first: "", last: "", skip: 0 };

async function exportFile(app) {
  const { first, last, direction } = asked;
  const { text, name } = await app.phone.act("export-books", { wallet: app.wallet, first, last, with_unpaid: direction === "unpaid" });
  const href = URL.createObjectURL(new Blob([text], { type: "text/csv" }));
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

function results(app, found, turn) {
  const isFiltered = asked.query || asked.direction || asked.first || asked.last;
  if (!found.count) return [el("p", { class: "empty" }, t(isFiltered ? "desk.history.no-match" : "history.empty"))];
  return [
    totals(totalsOf(found)),
    entryTable(app, app.wallet, found.entries, { hasBalance: true }),
    pager(found, asked.skip, found.entries.length, turn, ["desk.history.newer", "desk.history.older"]) || "",
  ];
}

// Fetch the wallet's news for as long as `list` is shown, and call `changed` if there are any, until it succeeds.
async function follow(app, list, changed) {
  let drawn;
  do {
    try {
      const { stamp } = await app.phone.act("holdings", { wallet: app.wallet, fresh: true });
      if (stamp !== drawn && list.isConnected && (await changed())) drawn = stamp;
    } catch (error) {
      if (list.isConnected) fault(`${t("history.old")} ${error.message}`);
    }
    await new Promise((resolve) => { setTimeout(resolve, FOLLOW_EVERY_MS); });
  } while (list.isConnected);
}

export async function history(app) {
  const fetchPage = () => app.phone.act("history", { wallet: app.wallet, ...asked });
  const list = card(), count = el("p", { class: "soft", role: "status" });
  let looks = 0, timer;
  const draw = (found) => {
    count.textContent = t("desk.history.count", { count: found.count, number: grouped(found.count) });
    list.replaceChildren(...results(app, found, async (skip) => { await update({ skip }); scrollTo(0, 0); }));
  };
  async function update(change) {
    const look = ++looks;
    Object.assign(asked, { skip: 0 }, change);
    fault("");
    try {
      const found = await fetchPage();
      if (look === looks) draw(found);
      return true;
    } catch (error) {
      showFailure(error);
      return false;
    }
  }
  function changed({ target: { id, value } }) {
    Object.assign(asked, { [id]: value.trim() });
    clearTimeout(timer);
    timer = setTimeout(update, 150);
  }
  if (asked.first > asked.last && asked.last) asked.last = "";
  await fetchPage().then(draw, (error) => {
    if (error.code !== "service-busy") throw error;
    count.textContent = t("desk.chart.loading"); // a long history is still being read, and `follow` asks again
  });
  follow(app, list, () => update({ skip: asked.skip }));
  return {
    title: t("desk.nav.history"),
    body: [
      el("div", { class: "filters", role: "search", oninput: changed },
        field("query", t("desk.history.search"), "", { type: "search", value: asked.query, maxlength: 200, placeholder: t("desk.history.search.hint") }),
        choice("direction", t("desk.history.show"), DIRECTIONS.map((one) => [one, t(`desk.history.show.${one || "all"}`)]), asked.direction),
        field("first", t("desk.history.from"), "", { type: "date", value: asked.first }),
        field("last", t("desk.history.to"), "", { type: "date", value: asked.last })),
      count, list,
      el("small", {}, t("desk.history.export.hint")),
    ],
    acts: [button(t("desk.history.export"), () => exportFile(app), "no background")],
  };
}
