// Freezes wallets on this device or on all devices, says who can still sign, and explains recovery.
import { banner, button, card, command, confirmed, el, facts, folded, notice, row, rows } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { day, firstDevice, moment, names, quoted, remaining, sats } from "../../words.mjs";
import { hasChannels } from "../wallet/channels.mjs";

const DAY_MS = 24 * 3_600_000, FREEZE_MS = 3 * DAY_MS, ONCE_IN_MS = 30 * DAY_MS;

// This device's freeze of all devices, while it lasts.
const issued = ({ frozen_everywhere: last }) => last && (last.age_ms ?? 0) < last.wanted_ms && last;

// A computer's node goes on sending its freeze by itself. Any other device does so only while it is open.
const keepOpen = (app, wallet) => issued(wallet) && Object.keys(issued(wallet).taken ?? {}).length === 0 &&
  !(app.state.desk && app.state.role === "node") && t("safety.keep-open");

// Return by name whether each other device's heartbeat calls a wallet frozen, or null if there is no recent one.
function reported(status, wallet) {
  const all = status.heads?.peers ?? [], peers = all.filter((peer) => all.length < wallet.n || !peer.policies || Object.hasOwn(peer.policies, wallet.name));
  const isFrozen = (peer) => (peer.hidden || peer.heard_s === null ? null : Boolean(peer.frozen?.includes(wallet.name)));
  return new Map(wallet.frozen_on ? Object.entries(wallet.frozen_on) : peers.map((peer) => [peer.name, isFrozen(peer)]));
}

// Return [name, is it known to be frozen, text] for each other device, from its receipt or else its heartbeat.
function others(status, wallet) {
  const { taken = {}, not_heard_of: silent = [], age_ms: age = 0 } = issued(wallet) || {}, beats = reported(status, wallet);
  return [...new Set([...beats.keys(), ...Object.keys(taken), ...silent])].sort().map((name) => {
    const receipt = Object.hasOwn(taken, name) && taken[name], left = receipt ? receipt.left_ms - age : 0;
    if (left > 0) return [name, true, t("safety.device.until", { length: remaining(left) })];
    if (beats.get(name)) return [name, true, t("safety.device.frozen")];
    return [name, false, t(`safety.device.${silent.includes(name) ? "silent" : receipt || beats.get(name) === false ? "open" : "unknown"}`)];
  });
}

// A treasurer's device holds no share, so it has no freeze of its own.
function freezeOf(status, wallet) {
  const devices = others(status, wallet);
  if (status.heads) devices.unshift([t("safety.this"), Boolean(wallet.frozen), t(wallet.frozen ? "safety.device.frozen" : "safety.device.open")]);
  const count = devices.filter(([, isFrozen]) => isFrozen).length;
  return { devices, count, isBegun: count > 0 || Boolean(issued(wallet)), isBlocked: count > 0 && (wallet.blocks_signing || wallet.n - count < wallet.t) };
}

// A treasurer knows how long a freeze was asked for, which a device's rules may shorten.
const freezers = ({ frozen_by: holds = [], frozen_on: frozenOn }) => (frozenOn && holds.length === 0
  ? [Object.values(frozenOn).includes(true) && t("safety.by.owners")]
  : holds.map(({ who, left_ms: left }) => t(frozenOn ? "safety.by.asked" : "safety.by", { name: who, length: remaining(left), time: moment(Date.now() + left) })));

const reasons = (wallet) => [
  wallet.frozen_by_owner && t("safety.own"),
  wallet.frozen_by_rule && t("safety.rule"),
  ...freezers(wallet),
  wallet.frozen && !wallet.frozen_by_owner && !wallet.frozen_by?.length && t("safety.held"),
].filter(Boolean);

export const isForChannels = ({ scheme }) => / LN1 /.test(scheme);

// Name the wallets that a freeze has left out. A phone is no member of a channel wallet, and cannot see its state.
function othersNotice(status) {
  const open = status.wallets.filter((wallet) => !freezeOf(status, wallet).isBegun);
  if (open.length === status.wallets.length) return false;
  if (open.length > 0) return open.map((wallet) => notice("warn", t(isForChannels(wallet) ? "safety.channels.open" : "safety.other.open", { wallet: wallet.name })));
  return !status.wallets.some(isForChannels) && hasChannels() && notice("warn", el("p", {}, t("safety.channels.elsewhere")),
    command("assent freeze --everywhere", t("safety.channels.command", { first: firstDevice() })));
}

// Only a member knows the sum, so a treasurer is warned without one.
function approvedNotice(status, wallet) {
  const sum = status.channels?.find((member) => member.wallet === wallet.name)?.approved_sats;
  const text = sum ? t("safety.channels.approved.sum", { amount: sats(sum) }) : t("safety.channels.approved");
  return isForChannels(wallet) && sum !== 0 && notice("warn", el("p", {}, text),
    command(`assent channel close ID --force --wallet ${wallet.name}`, t("safety.channels.approved.command", { first: firstDevice() })));
}

const state = (app, status, wallet, { devices, isBlocked }) => [
  keepOpen(app, wallet) && notice("warn", keepOpen(app, wallet)),
  isBlocked ? notice("frozen", el("b", {}, t("safety.blocked")), el("p", {}, t("safety.blocked.limit", { t: wallet.t })))
    : notice("bad", t(wallet.frozen ? "safety.can-sign" : "safety.can-sign.others", { t: wallet.t })),
  isBlocked && devices.some(([, isFrozen]) => !isFrozen) && notice("warn", t("safety.blocked.others")),
  approvedNotice(status, wallet),
  facts(devices.map(([name, , text]) => [name, text])),
  reasons(wallet).map((text) => el("p", { class: "soft" }, text)),
  wallet.rescue?.length > 0 && el("p", { class: "soft" }, t("safety.rescue")),
];

// How long this device's own freeze lasts. Its owner can end only the one that they began.
function ownFreeze({ frozen_by: holds = [], frozen_by_owner: isByOwner }) {
  const left = Math.max(0, ...holds.map((hold) => hold.left_ms));
  const by = names(holds.map((hold) => hold.who));
  if (left > 0) return t(isByOwner ? "home.frozen.until-both" : "home.frozen.until", { names: by, time: moment(Date.now() + left) });
  return t(isByOwner ? "safety.own" : "safety.held");
}

// The banner of the home view. It must not call a wallet frozen that can still pay.
export function frozenBanner(app, status, wallet) {
  const { isBlocked, count } = freezeOf(status, wallet), key = isBlocked ? "home.frozen" : wallet.frozen ? "home.frozen-here" : "home.partly-frozen";
  const unfrozen = others(status, wallet).filter(([, isFrozen]) => !isFrozen).map(([name]) => name);
  const isOnlyHere = wallet.frozen && count === 1 && !issued(wallet) && !wallet.frozen_by?.length;
  const unconfirmed = unfrozen.length > 0 && !isOnlyHere && t("home.frozen.unconfirmed", { names: names(unfrozen.map(quoted)) });
  const text = [...(wallet.frozen ? [ownFreeze(wallet)] : freezers(wallet)), t(`${key}.lead`), keepOpen(app, wallet) || unconfirmed].filter(Boolean).join(" ");
  const title = t(count > 0 ? key : "frozen.title.partly", { wallet: wallet.name });
  return (count > 0 || keepOpen(app, wallet)) && banner(isBlocked ? "frozen" : "warn", title, text, () => app.go("safety"));
}

// A device that holds a share also freezes itself, and that has no end.
const termsOf = (app) => [t("safety.everywhere.terms"), app.state.role === "node" && t("safety.everywhere.own")].filter(Boolean).join(" ");

// The name "" means every wallet.
const freeze = (app, name, ms) => async () => {
  if (ms && !(await confirmed(t("safety.everywhere.ask"), termsOf(app), t("safety.everywhere.yes")))) return;
  await app.ask({ do: "freeze", wallet: name, everywhere_ms: ms });
  await app.again();
};

function everywhere(app, wallets, name = "") {
  const wait = Math.min(...wallets.map(({ frozen_everywhere: last }) => (last ? ONCE_IN_MS - (last.age_ms ?? 0) : 0)));
  const terms = el("p", { class: "soft" }, termsOf(app));
  if (wait <= 0) return [button(t("safety.everywhere"), freeze(app, name, FREEZE_MS), "wrong"), terms];
  return wallets.every(issued) ? terms : el("p", { class: "soft" }, t("safety.everywhere.used", { length: remaining(wait) }));
}

function buttons(app, status, wallets, name = "") {
  const unfreeze = async () => { await app.proven({ do: "thaw", wallet: name }); await app.again(); };
  return [
    status.heads && wallets.some((wallet) => !wallet.frozen_by_owner) && button(t("safety.here"), freeze(app, name, 0), "no"),
    status.heads && wallets.some((wallet) => wallet.frozen_by_owner) && button(t("safety.unfreeze"), unfreeze, "no key"),
    app.state.role !== "viewer" && everywhere(app, wallets, name),
  ];
}

function walletCard(app, status, wallet) {
  const found = freezeOf(status, wallet), isHeard = Object.values(wallet.frozen_on ?? {}).includes(false);
  return card(
    el("h2", {}, wallet.name),
    found.isBegun ? state(app, status, wallet, found) : el("p", {}, t(status.heads || isHeard ? "safety.open" : "safety.open.no-share")),
    status.wallets.length > 1 ? folded(t("safety.only", { wallet: wallet.name }), buttons(app, status, [wallet], wallet.name)) : buttons(app, status, [wallet]));
}

let lentUntil = 0;

// A drill signs without paying, so a phone must unlock its share for it.
function drill(app, wallets) {
  const first = firstDevice(), left = lentUntil - Date.now();
  const lend = async () => {
    lentUntil = Date.now() + (await app.proven({ do: "lend" })).lent_ms;
    await app.again();
  };
  return card(
    el("h2", {}, t("safety.drill")),
    el("p", {}, t("safety.drill.text", { first }), wallets.some((one) => one.drill_due) && [" ", el("b", {}, t("safety.drill.due"))]),
    facts(wallets.map((one) => [t("safety.drill.last", { wallet: one.name }), one.drill_passed_ms ? day(one.drill_passed_ms) : t("safety.drill.never")])),
    !app.state.desk && (left > 0 ? notice("good", t("safety.drill.ready", { length: remaining(left), first })) : button(t("safety.drill.join"), lend, "quiet key")),
    command("assent drill", t("safety.drill.command", { first })));
}

function recovery(app) {
  const first = firstDevice(), link = () => command(`assent phone link ${app.state.name}`, t("safety.new.command", { first }));
  const topic = (key, how) => folded(t(key), el("p", {}, t(`${key}.text`, { first })), how);
  return card(
    el("h2", {}, t("safety.recover")),
    el("div", {},
      !app.state.desk && app.state.role === "node" && [topic("safety.new", link()), topic("safety.lost", link())],
      topic("safety.stolen", [command("assent wallet move", t("safety.stolen.command", { first })), hasChannels() && el("p", {}, t("safety.stolen.channels"))])));
}

export async function safety(app) {
  const status = await app.ask({ do: "status" });
  return {
    title: t("safety.title"),
    lead: [t("safety.lead"), status.heads && [" ", t("safety.unfreeze.needs")]],
    back: app.back,
    body: [
      othersNotice(status),
      status.wallets.length > 1 && card(el("h2", {}, t("safety.all")), buttons(app, status, status.wallets)),
      status.wallets.map((wallet) => walletCard(app, status, wallet)),
      status.heads && app.has("backup") && rows(status.wallets.map(({ name }) => row(t("safety.backup"), name, () => app.go("backup", { wallet: name })))),
      recovery(app),
      status.heads && drill(app, status.wallets),
    ],
  };
}
safety.live = true;
safety.polls = true; // a receipt is not stored, so it causes no event

// After a refusal with a freeze.
export async function frozen(app, { wallet: name }) {
  const status = await app.ask({ do: "status" }), wallet = status.wallets.find((known) => known.name === name);
  const found = freezeOf(status, wallet), isAlone = wallet.frozen && found.count === 1 && !issued(wallet);
  return {
    title: t(`frozen.title.${found.isBlocked ? "blocked" : isAlone ? "here" : found.isBegun ? "partly" : "open"}`),
    lead: [t("frozen.lead", { wallet: name }), !found.isBlocked && !issued(wallet) && [" ", t("frozen.advice")]],
    body: [card(state(app, status, wallet, found)), othersNotice(status)],
    acts: [everywhere(app, status.wallets), button(t("do.done"), app.home, found.isBlocked ? "" : "quiet")],
  };
}
frozen.live = true;
frozen.polls = true;
