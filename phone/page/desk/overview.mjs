// The overview: what needs attention and what waits, and then the balance over time, devices, budgets and the last payments.
import { cycleDisplay, fiat, hideable, isHidden, price } from "../amounts.mjs";
import { amount, button, card, command, el, facts, icon, notice } from "../dom.mjs";
import { has, t } from "../text.mjs";
import { alarmBanner } from "../views/requests/alarm.mjs";
import { holdings, isKnown, leafWarnings, sums } from "../views/wallet/balance.mjs";
import { channelBanners, channelsCard, channelWallets } from "../views/wallet/channels.mjs";
import { deviceTroubles } from "../views/settings/devices.mjs";
import { waitingBanner } from "../views/wallet/home.mjs";
import { changeBanner, releaseNotice } from "../views/settings/members.mjs";
import { openProposals } from "../views/rules/proposal.mjs";
import { frozenBanner } from "../views/settings/safety.mjs";
import { STEP } from "../views/requests/waiting.mjs";
import { ago, firstDevice, moment } from "../words.mjs";
import { budgetsCard } from "./budgets.mjs";
import { chart } from "./chart.mjs";
import { devicesCard } from "./devices.mjs";
import { entryTable, totalsOf } from "./entries.mjs";
import { fetchNames, whoSends } from "./payees.mjs";
import { backlogBanner, openRequests, orElse, requestsCard } from "./requests.mjs";

const SPANS = [30, 90, 365, 0], LAST_PAYMENTS = 5;

// What the first device last said of each wallet's books, so that the overview never waits for it.
const books = new Map();

let days = 0;

function booksOf(app, wallet, held) {
  const key = `${wallet} ${days}`;
  const fetch = async () => books.set(key, {
    ...(await app.phone.act("balances", { wallet, days })),
    ...(await app.phone.act("history", { wallet })),
    month: await app.phone.act("history", { wallet, first: new Date(Date.now() - 29 * 86_400_000).toISOString().slice(0, 10) }),
  });
  const fault = isKnown(held) && app.chores.every(60_000, `books ${key} ${held.stamp}`, fetch);
  return { ...books.get(key), fault };
}

function faultNotice(code) {
  const first = firstDevice(), isStopped = code.endsWith("-stopped");
  return has(`desk.fault.${code}`) && notice(isStopped ? "bad" : "warn",
    el("b", {}, t(`desk.fault.${code}`, { first })), el("p", {}, t(`desk.fault.${code}.text`, { first })), isStopped && command("assent run", t("desk.fault.start")));
}

function faults(app, held) {
  const codes = app.condition.faults, stopped = codes.find((code) => code.endsWith("-stopped")); // it explains the other faults
  const shown = (stopped ? [stopped] : codes).map(faultNotice).filter(Boolean);
  const old = held?.fault || (held?.trouble && t("error.backend-unreachable", { first: firstDevice() }));
  return shown.length ? shown : old && notice("warn", isKnown(held) && [t("history.old"), " "], old);
}

function spans(app) {
  const choose = (span) => () => { days = span; app.refresh(); };
  return el("div", { class: "spans", role: "group", "aria-label": t("desk.chart.span") }, SPANS.map((span) =>
    el("button", { type: "button", "aria-pressed": String(span === days), onclick: choose(span) }, t(`desk.chart.span.${span}`))));
}

function picture({ points, fault }) {
  if (isHidden()) return el("p", { class: "empty" }, t("desk.chart.hidden"));
  if (!points) return el("p", { class: "empty" }, fault || t("desk.chart.loading"));
  return points.length ? chart(points) : el("p", { class: "empty" }, t("history.empty"));
}

// The last try to read it may have failed, or the first device may have answered without the Bitcoin network.
function age(app, held) {
  const isOld = held.fault || held.trouble || (app.connection === "down" && app.state.role === "person");
  if (!isOld) return t("desk.balance.age", { ago: ago(held.at_ms) });
  return t("desk.balance.old", { time: moment(held.trouble && held.synced_time ? held.synced_time * 1000 : held.at_ms) });
}

function balanceCard(app, held, known, rate) {
  const title = el("h2", {}, t("desk.balance"));
  if (!isKnown(held)) {
    const isAway = held.fault || held.trouble;
    return card(title, el("p", { class: "empty" }, t(isAway ? "balance.unknown" : "desk.balance.loading")));
  }
  const { total, parts } = sums(held);
  const value = fiat(total, rate);
  return card(
    el("div", { class: "total" },
      el("div", { class: "named" }, title, el("small", {}, age(app, held))),
      known.points?.length > 0 && !isHidden() && spans(app),
      el("button", { type: "button", class: "switch", title: t("balance.switch"), onclick: () => { cycleDisplay(); app.refresh(); } }, amount(total, { mayHide: true }))),
    el("p", { class: "parts" },
      value && el("span", {}, value),
      parts.map(([key, sats, sign = ""]) => el("span", {}, t("desk.balance.part", { name: t(key), amount: `${sign}${hideable(sats)}` })))),
    picture(known),
    known.is_old && el("small", {}, t("desk.chart.old")));
}

function lastCard(app, wallet, { entries }) {
  const shown = entries?.filter((one) => one.unpaid_sats === null).slice(0, LAST_PAYMENTS);
  return shown?.length > 0 && card(
    el("div", { class: "line" }, el("h2", {}, t("home.last")), button(t("desk.all-history"), () => app.go("history"), "link small")),
    entryTable(app, wallet, shown));
}

const monthCard = ({ month }) => month?.count > 0 && card(el("h2", {}, t("desk.month")), facts(totalsOf(month)));

export async function overview(app) {
  const { wallet } = app, { may } = app.state;
  const [status, [opened, asking], members, { alarms }] = await Promise.all([
    orElse(app.ask({ do: "status" }), { wallets: [] }), openRequests(app, STEP),
    orElse(app.ask({ do: "members" }), { changes: [] }), orElse(app.phone.act("alarms"), { alarms: [] }),
  ]);
  const shown = status.wallets.find(({ name }) => name === wallet), held = wallet && (await holdings(app, wallet, 15_000));
  const known = held && booksOf(app, wallet, held), { pending } = asking, { open } = opened;
  const changes = await openProposals(app, status, pending);
  const lightning = wallet ? await channelWallets(app, 30_000) : [];
  if (wallet && may.send && isKnown(held)) fetchNames(app, 300_000);
  const backlog = wallet && backlogBanner(app, held, opened, asking);
  const to = (view) => () => app.go(view, { wallet });
  return {
    title: wallet || t("desk.nav.home"),
    body: [
      el("div", { class: "banners" },
        alarms.map((one) => alarmBanner(app, one)),
        releaseNotice(app, members),
        faults(app, held),
        status.wallets.map((one) => frozenBanner(app, status, one)),
        leafWarnings(held),
        backlog,
        [...pending, ...changes].filter((one) => one.kind !== "request" || (!backlog && one.wallet !== wallet)).map((one) => waitingBanner(app, one)),
        members.removed && notice("bad", t("desk.removed")),
        members.split && notice("bad", t("members.split")),
        members.changes.map((one) => changeBanner(app, one)),
        deviceTroubles(app, { ...status, trouble: "" }),
        channelBanners(app, lightning),
        !wallet && open && app.connection === "up" && notice("wait", t("home.no-wallet.lead"))),
      wallet && !backlog && (await requestsCard(app, held, opened, asking)),
      wallet && el("div", { class: "columns" },
        el("div", {}, balanceCard(app, held, known, await price(app)), lastCard(app, wallet, known)),
        el("div", {}, members.members && devicesCard(app, members, shown), channelsCard(app, lightning), status.policies?.length > 0 && (await budgetsCard(app)), monthCard(known))),
      wallet && whoSends(app),
    ],
    acts: [
      wallet && may.receive && button([icon("in"), t("home.receive")], to("receive"), "no"),
      wallet && may.send && button([icon("out"), t("home.send")], to("send")),
    ],
  };
}
overview.live = true;
