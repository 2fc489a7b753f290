// Home: one wallet's balance, what needs the owner's attention, and the last payments.
import { hideable, price } from "../../amounts.mjs";
import { banner, button, el, icon, notice, row, rows, whileOffline } from "../../dom.mjs";
import { subscribe } from "../../ringing.mjs";
import { hasWrongPin } from "../../runtime/route.mjs";
import { t } from "../../text.mjs";
import { asker, firstDevice, grouped, quoted, until } from "../../words.mjs";
import { alarmBanner } from "../requests/alarm.mjs";
import { sheetBanner } from "../settings/backup.mjs";
import { balance, holdings, isKnown, leafWarnings } from "./balance.mjs";
import { tripRows } from "../requests/carry.mjs";
import { channelBanners, channelsCard, channelWallets } from "./channels.mjs";
import { datingBudgets } from "../settings/clock.mjs";
import { deviceTroubles } from "../settings/devices.mjs";
import { activity, activityList, unasked, undescribed } from "./history.mjs";
import { isPaymentDue, linkBanner, openPayment } from "../joining/incoming.mjs";
import { memberNews } from "../settings/members.mjs";
import { nodeAlarmNotices, rescueNotice } from "../settings/node-alarms.mjs";
import { ringNotice } from "../settings/notifications.mjs";
import { openProposals, proposalBanner } from "../rules/proposal.mjs";
import { restoredBanner } from "../joining/restored.mjs";
import { frozenBanner, isForChannels } from "../settings/safety.mjs";
import { secondBanner } from "../settings/second.mjs";
import { precedents } from "../requests/spend.mjs";
import { moreButton, waiting } from "../requests/waiting.mjs";
import { inBrief } from "../requests/who.mjs";

const LAST_PAYMENTS = 4;

export const chosenWallet = (wallets) => wallets.find((one) => one.name === localStorage.wallet) ?? wallets.find((one) => !isForChannels(one)) ?? wallets[0];

function paymentTitle(one) {
  const count = one.payments?.length, sum = hideable(one.sent_sats);
  return t(one.is_own ? "home.asks.own" : "home.asks", { name: asker(one.client), amount: count > 1 ? t("home.asks.batch", { amount: sum, count }) : sum });
}

export function waitingBanner(app, one) {
  if (one.kind !== "request") return proposalBanner(app, one);
  const title = one.proof ? t("text-proof.title", { name: asker(one.client) }) : paymentTitle(one);
  const text = [...precedents(one), t("home.asks.lead", { length: until(one.expires_at_ms) })].join(". ");
  const { words, claim } = inBrief(one.payments);
  return banner("asks", title, [words && el("span", { class: "payee" }, words), claim, text], () => app.go("approval", { id: one.id }));
}

async function whyOffline(app) {
  const toDevices = () => app.go("devices"), { rescuer, door } = app.state;
  if (rescuer) return notice("warn", el("b", {}, t("rescue.lost", { name: rescuer })), el("p", {}, t("rescue.lost.text")));
  if (app.isUnknown) return banner("bad", t("home.unknown"), t("home.unknown.lead"), toDevices);
  if (await hasWrongPin(door)) return banner("bad", t("home.wrong-pin"), t("error.wrong-pin"), toDevices);
  if (!app.isCutOff) return banner("warn", t("home.partly", { first: firstDevice() }), t("home.partly.lead", { name: quoted(app.state.second?.name ?? "") }), toDevices);
  return banner("warn", t("home.offline"), t("home.offline.lead", { first: firstDevice() }), toDevices);
}

async function offlineBanner(app, held, members) {
  if (app.connection === "down") return whileOffline(await whyOffline(app));
  if (app.state.rescuer) return false;
  const first = firstDevice();
  const trouble = held?.fault || (held?.trouble && t("error.backend-unreachable", { first }));
  const isShown = trouble && members.other_releases?.some((line) => trouble.includes(line));
  return trouble && !isShown && notice("warn", isKnown(held) && [t("history.old"), " "], trouble);
}

const paperBanner = (app) => ["skipped", "unknown"].includes(app.state.paper) &&
  banner("warn", t(`home.paper.${app.state.paper}`), t("home.paper.lead"), () => app.go("paper"));

// A phone's tasks after every start, and the warnings to show if they fail.
async function upkeep(app) {
  const unkept = await app.phone.act("check-kept").then(() => "", (error) => error.message);
  // A gateway that refuses this phone may belong to a coordinator that joined while the phone was away.
  if (unkept) app.chores.every(60_000, "follow", () => app.phone.act("follow"));
  const unrung = app.chores.every(3_600_000, "ring", () => subscribe(app.phone));
  return app.connection === "up" && [unkept && notice("warn", t("home.unkept"), " ", unkept), unrung && notice("warn", t("home.unrung"))];
}

function buttons(app, wallet) {
  const { send = app.state.role === "node", receive = app.state.role === "node" } = app.state.may ?? {};
  const to = (view) => () => app.go(view, { wallet });
  if (!send && !receive) return el("p", { class: "soft" }, t(app.state.role === "person" ? "home.treasurer" : "home.viewer"));
  return el("div", { class: "side-by-side" }, send && button([icon("out"), t("home.send")], to("send")), receive && button([icon("in"), t("home.receive")], to("receive"), "no"));
}

async function lastPayments(app, wallet, held, opened, asked) {
  const items = await activity(app, held, unasked(opened, asked, wallet));
  const count = items.slice(LAST_PAYMENTS).filter((one) => one.args.request).length + undescribed(opened, asked, held).length;
  const more = count > 0 && banner("wait", t("home.unshown", { count, number: grouped(count) }), t("home.unshown.lead"), () => app.go("history", { wallet }));
  if (!items.length) return more || (isKnown(held) && el("p", { class: "foot" }, t("history.empty")));
  return [
    el("div", { class: "heading" }, el("h2", {}, t("home.last")), button(t("home.history"), () => app.go("history", { wallet }), "link")),
    more,
    activityList(app, wallet, items.slice(0, LAST_PAYMENTS)),
  ];
}

function otherWallets(app, wallets, shown) {
  const choose = (name) => () => { localStorage.wallet = name; scrollTo(0, 0); app.again(); };
  const others = wallets.filter((one) => one !== shown);
  return others.length > 0 && [el("h2", {}, t("home.other-wallets")), rows(others.map((one) => row(one.name, "", choose(one.name))))];
}

let lastRequests;

// A request that begins or ends has changed the balance and the history.
function noticeRequests(app, open, older) {
  const now = [...older, ...open.map((one) => `${one.id} ${one.state}`)].join();
  if (lastRequests !== undefined && lastRequests !== now) app.chores.reset();
  lastRequests = now;
}

export async function home(app, _args, isOld) {
  const [status, asked, members, opened] = await Promise.all([
    app.ask({ do: "status" }), waiting(app, "pending"), app.ask({ do: "members" }), waiting(app, "open"),
  ]);
  const { pending, leftOut } = asked;
  noticeRequests(app, opened.open, opened.leftOut);
  const { alarms } = await app.phone.act("alarms");
  const wallet = chosenWallet(status.wallets), held = wallet?.stage === "complete" && (await holdings(app, wallet.name, 30_000));
  if (held && isPaymentDue(app) && !isOld()) return void (await openPayment(app, wallet.name));
  // An alarm may rest on the history of a wallet that is not shown.
  for (const other of status.wallets) if (other !== wallet && other.stage === "complete") await holdings(app, other.name, 300_000);
  const lightning = held ? await channelWallets(app, 30_000) : [];
  const changes = await openProposals(app, status, pending);
  return {
    title: wallet?.name ?? t("home.no-wallet"),
    polls: held?.isMoving,
    body: [
      el("button", { type: "button", class: "to-settings link", onclick: () => app.go("settings") }, icon("settings"), t("settings.title")),
      held ? balance(app, held, await price(app)) : notice("wait", t(wallet ? "home.incomplete" : "home.no-wallet.lead")),
      el("div", { class: "banners" },
        rescueNotice(app),
        alarms.map((one) => alarmBanner(app, one)),
        await nodeAlarmNotices(app, members),
        restoredBanner(app, status),
        [...pending, ...changes].map((one) => waitingBanner(app, one)),
        moreButton(app, leftOut.length),
        memberNews(app, members),
        await datingBudgets(app, status),
        status.wallets.map((one) => frozenBanner(app, status, one)),
        await offlineBanner(app, held, members),
        leafWarnings(held),
        deviceTroubles(app, status),
        channelBanners(app, lightning),
        !app.state.rescuer && (await upkeep(app)),
        secondBanner(app),
        linkBanner(app, held && wallet.name),
        paperBanner(app),
        ringNotice(app),
        status.wallets.map((one) => sheetBanner(app, one)),
        app.newer && banner("info", t("update.title"), t("update.banner"), () => app.go("update"))),
      app.state.trips?.length > 0 && rows(await tripRows(app)),
      held && [buttons(app, wallet.name), await lastPayments(app, wallet.name, held, opened, asked)],
      channelsCard(app, lightning),
      otherWallets(app, status.wallets, wallet),
    ],
  };
}
home.live = true;
