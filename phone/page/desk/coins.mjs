// The wallet's coins, largest first, as the first device or this device's own client knows them.
import { hideable } from "../amounts.mjs";
import { card, command, el, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { day, firstDevice, grouped, quoted, visible } from "../words.mjs";
import { pill } from "./entries.mjs";
import { pager } from "./paging.mjs";
import { abridged, table, totals } from "./table.mjs";

const TONES = { available: "good", reserved: "wait", unconfirmed: "wait", frozen: "frozen" };
const COLUMNS = [["name", "desk.coins.column.label"], ["long", "desk.coins.column.coin"], ["count", "desk.coins.column.age"], ["state", "desk.column.status"], ["sum", "desk.column.amount"]];

// The last page that was fetched, so that the view never waits for the first device.
let last = {};

const opening = ({ leaf, is_open: isOpen, opens_time: time }) =>
  el("small", {}, t(isOpen ? "desk.coins.leaf.open" : "desk.coins.leaf.opens", { leaf: quoted(leaf), day: day(time * 1000) }));

const cells = (coin) => [
  [coin.label ? el("bdi", {}, visible(coin.label)) : el("span", { class: "soft" }, t("desk.coins.unlabelled")), el("small", {}, abridged(coin.address)), (coin.leaves ?? []).map(opening)],
  el("code", {}, coin.coin),
  t("desk.coins.confirmations", { count: coin.confirmations, number: grouped(coin.confirmations) }),
  pill(TONES[coin.use], t(`desk.coins.use.${coin.use}`)),
  el("b", {}, hideable(coin.sats)),
];

function listing(app, found, skip) {
  if (!found.count) return el("p", { class: "empty" }, t("desk.coins.none"));
  const turn = async (target) => { await app.go("coins", { skip: target }, { replace: true }); scrollTo(0, 0); };
  return [
    totals([[t("desk.coins.count"), grouped(found.count)], [t("desk.coins.total"), hideable(found.total_sats)]]),
    table(COLUMNS, found.coins.map(cells)),
    pager(found, skip, found.coins.length, turn, ["desk.coins.larger", "desk.coins.smaller"]),
  ];
}

export function coins(app, { skip = 0 }) {
  const { wallet } = app, key = `${wallet} ${skip}`, found = last.key === key && last;
  const fetch = async () => { last = { ...(await app.phone.act("coins", { wallet, skip })), key }; };
  const fault = app.chores.every(found ? 15_000 : 500, `coins ${key}`, fetch) || (found.trouble && t("error.backend-unreachable", { first: firstDevice() }));
  const isHere = app.state.has_client && app.state.may.send;
  return {
    title: t("desk.nav.coins"),
    body: [
      found && fault && notice("warn", t("desk.coins.old"), " ", fault),
      card(found ? listing(app, found, skip) : el("p", { class: "empty" }, fault || t("desk.coins.loading"))),
      isHere ? [el("small", {}, t("desk.coins.how")), command(t("desk.coins.how.command"))] : el("small", {}, t("desk.coins.elsewhere", { first: app.state.first_device ? firstDevice() : t("desk.coins.client") })),
    ],
  };
}
coins.live = true;
