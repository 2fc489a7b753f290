// Lightning channels: a summary for the home view, and the view with each channel. Nothing here changes a channel.
import { hideable, hideableMsat, isHidden, money } from "../../amounts.mjs";
import { address, banner, button, card, details, el, facts, notice } from "../../dom.mjs";
import { has, rich, t } from "../../text.mjs";
import { ago, firstDevice, grouped, length, names, quoted, short, visible } from "../../words.mjs";
import { lightningActivity, lightningButtons, lightningWallets } from "./lightning.mjs";
import { claim } from "../requests/spend.mjs";

const FUNDED_DEPTH = 6, BLOCK_MS = 600_000;

// Most clusters have no channel wallet.
const WITHOUT_CHANNELS_MS = 300_000;

const TONES = { open: "good", closed: "off", failed: "off" };

// A wallet whose host has never answered.
const UNLISTED = { threshold: 0, must_stay_on: 0, members: [], channels: [] };

let isKnown = false;

export const hasChannels = () => isKnown;

// Return the last known channel wallets at once, and refresh them in the background.
export async function channelWallets(app, everyMs) {
  const ask = (fresh) => app.phone.act("channels", { wallet: app.wallet ?? "", fresh });
  const { wallets } = await ask(false).catch(() => ({ wallets: [] }));
  isKnown = wallets.length > 0;
  const unreached = app.chores.every(isKnown ? everyMs : WITHOUT_CHANNELS_MS, "channels", () => ask(true));
  const figures = isKnown ? await lightningWallets(app, everyMs) : [];
  return wallets.map((wallet) => ({ ...(wallet.listed ?? UNLISTED), ...wallet, unreached, lightning: figures.find((one) => one.holder === wallet.wallet) }));
}

const hasEnded = ({ phase }) => ["closed", "failed"].includes(phase);
const awake = ({ members }) => members.filter((member) => member.is_awake).length;
const sum = (channels, key) => channels.reduce((total, channel) => total + (channel[key] ?? 0), 0);
const peerName = (peer) => `${peer.slice(0, 8)}…${peer.slice(-8)}`;

function faultNotice({ fault, unreached, at_ms: at }) {
  const text = unreached || (fault && t(has(`channels.fault.${fault}`) ? `channels.fault.${fault}` : "channels.fault"));
  return text && notice(fault === "channel-host-invalid" ? "bad" : "warn", el("p", {}, text, at > 0 && [" ", t("channels.old")]));
}

function quorumTrouble(wallet) {
  const { threshold, must_stay_on: needed } = wallet, isUnguarded = awake(wallet) < threshold && wallet.channels.some((one) => one.has_exit && !hasEnded(one));
  if (awake(wallet) >= needed) return undefined;
  if (isUnguarded) return ["bad", t("channels.too-few.unguarded", { threshold })];
  return ["warn", awake(wallet) >= threshold && t("channels.too-few.can-close", { needed })];
}

// What a wallet or a channel can do now is unknown while its host fails.
export const ability = (wallet, subject = wallet) => (wallet?.fault === null ? subject : undefined);

const abilityRows = (can) => [
  [t("lightning.sendable"), can && hideableMsat(can.sendable_msat, Math.floor)],
  [t("lightning.receivable"), can && hideableMsat(can.receivable_msat, Math.floor)],
];

// A warning may quote the host or a peer, and may name amounts.
export const hindrances = (warnings, kind = "warn") => warnings?.length > 0 && notice(kind, isHidden()
  ? el("p", {}, t("channel.reasons.hidden"))
  : warnings.map(({ message }) => el("p", {}, el("bdi", {}, quoted(message)))));

// Only certified balances are added up, so that a host cannot invent any.
function totals(wallet) {
  const open = wallet.channels.filter((one) => one.is_certified && one.phase === "open"), { funds } = wallet;
  const returning = funds?.closing_sats || sum(wallet.channels, "waiting_sats");
  return [
    [t("channels.ours"), hideable(sum(open, "ours_sats"))],
    ...abilityRows(ability(wallet)),
    [t("channels.opening"), funds?.opening_sats > 0 && hideable(funds.opening_sats)],
    [t("channels.in-flight"), funds?.in_flight_sats > 0 && hideable(funds.in_flight_sats)],
    [t("channels.returning"), returning > 0 && hideable(returning)],
    [t("channels.members"), t("channels.members.count", { awake: awake(wallet), all: wallet.members.length, needed: wallet.must_stay_on })],
  ];
}

// The warnings for the top of the home view.
export function channelBanners(app, wallets) {
  const open = () => app.go("channels");
  return wallets.map((wallet) => {
    const [kind, text] = quorumTrouble(wallet) ?? [], count = wallet.channels.filter((one) => one.trouble && !hasEnded(one)).length;
    const isInUse = wallet.channels.some((one) => !hasEnded(one));
    return [
      kind && isInUse && banner(kind, t("channels.too-few"), text, open),
      count > 0 && banner("warn", t("channels.troubled", { count }), t("channels.troubled.text"), open),
    ];
  });
}

export function channelsCard(app, wallets) {
  const summary = (wallet) => [
    wallet.at_ms > 0 && facts([[t("channels.wallet", { name: quoted(wallet.wallet) }), t("channels.live", { count: wallet.channels.filter((one) => !hasEnded(one)).length })], ...totals(wallet)]),
    faultNotice(wallet),
  ];
  return wallets.length > 0 && card(
    el("div", { class: "line to-channels" }, el("h2", {}, t("channels.title")), button(t("channels.all"), () => app.go("channels"), "link small")),
    wallets.map(summary),
    el("small", {}, t("channels.trusted")));
}

const phaseOf = ({ phase, confirmations }) => t(`channel.phase.${phase === "pending" && !confirmations ? "unmined" : phase}`);

function comingBack({ waiting_sats: sats, sweep_height: from }, height) {
  const left = height && from - height;
  const when = from && t(left > 0 ? "channel.from-block.left" : "channel.from-block", { height: grouped(from), length: length(left * BLOCK_MS) });
  return sats > 0 && [hideable(sats), when && el("span", { class: "soft" }, when)];
}

function confirmationRow({ phase, confirmations: count, closing_txid: closing, closing_confirmations: depth }) {
  if (closing) return [t("channel.closing-confirmations"), grouped(depth)];
  if (phase === "pending") return [t("channel.confirmations"), t("channel.confirmations.of", { count: Math.min(count, FUNDED_DEPTH), needed: FUNDED_DEPTH })];
  return [t("channel.confirmations"), count > 0 && grouped(count)];
}

function more(channel) {
  const blocks = channel.exit_delay_blocks, code = (text) => text && el("code", {}, text), isLive = !hasEnded(channel) && !channel.closing_txid;
  return details(
    address(channel.peer),
    claim("channel.address", channel.address),
    facts([
      [t("channel.theirs"), isLive && channel.theirs_sats !== null && hideable(channel.theirs_sats)],
      [t("channel.opener"), t(channel.we_fund ? "channel.opener.us" : "channel.opener.peer")],
      [t("channel.exit"), isLive && channel.has_exit && blocks && t("channel.exit.delay", { blocks: grouped(blocks), length: length(blocks * BLOCK_MS) })],
      [t("channel.id"), code(channel.id.length >= 16 && short(channel.id))],
      [t("channel.funding-txid"), code(channel.funding_txid)],
      [t("channel.closing-txid"), code(channel.closing_txid)],
    ]));
}

function channelCard(wallet, channel) {
  const { ending, trouble } = channel, can = ability(wallet, channel), isLive = !hasEnded(channel) && !channel.closing_txid;
  const isOpen = channel.phase === "open" && channel.is_certified, isStuck = isOpen && can && can.condition !== "ready";
  const stuck = isStuck && t(has(`channel.condition.${can.condition}`) ? `channel.condition.${can.condition}` : "channel.condition.halted");
  return el("li", { class: "card channel" },
    el("h3", { class: !isStuck && (channel.is_certified || hasEnded(channel)) && TONES[channel.phase] }, stuck || phaseOf(channel)),
    has(`channel.ending.${ending}`) && el("p", {}, t(`channel.ending.${ending}`)),
    !channel.is_certified && !hasEnded(channel) && el("p", {}, t("channel.uncertified")),
    hindrances(can?.warnings, isStuck || trouble ? "warn" : "info"),
    trouble && !can?.warnings.some(({ message }) => message.includes(trouble)) && notice("warn", el("p", {}, rich("channel.trouble", { text: el("bdi", {}, quoted(trouble)) }))),
    facts([
      [t("channel.peer"), el("code", {}, peerName(channel.peer))],
      [t("channel.capacity"), hideable(channel.sats)],
      [t("channel.ours"), isLive && channel.ours_sats !== null && hideable(channel.ours_sats)],
      ...abilityRows(isOpen && can),
      [t("channel.least"), isOpen && can?.min_receive_msat > 1000 && money(Math.min(Math.ceil(can.min_receive_msat / 1000), channel.sats))],
      [t("channels.returning"), comingBack(channel, wallet.height)],
      [t("channel.returned"), channel.returned_sats > 0 && hideable(channel.returned_sats)],
      confirmationRow(channel),
      [t("channel.connection"), isLive && t(channel.is_connected ? "channel.connected" : "channel.disconnected")],
    ]),
    more(channel));
}

function walletCard(wallet) {
  const [kind, text] = quorumTrouble(wallet) ?? [], asleep = wallet.members.filter((one) => !one.is_awake).map(({ name }) => visible(name));
  return card(
    el("div", { class: "line" }, el("h2", {}, t("channels.wallet", { name: quoted(wallet.wallet) })), wallet.at_ms > 0 && el("small", {}, t("channels.age", { ago: ago(wallet.at_ms) }))),
    faultNotice(wallet),
    kind && notice(kind, el("b", {}, t("channels.too-few")), text && el("p", {}, text)),
    wallet.at_ms > 0 && facts([...totals(wallet), [t("channels.members.asleep"), names(asleep)]]),
    hindrances(ability(wallet)?.warnings),
    wallet.members.map(({ name, trouble }) => trouble && el("p", { class: "claim" }, rich("channels.members.says", { name: visible(name), text: el("bdi", {}, quoted(trouble)) }))),
    wallet.at_ms > 0 && !wallet.channels.length && el("p", { class: "soft" }, t("channels.none")));
}

export async function channels(app) {
  const wallets = await channelWallets(app, 9_000);
  return {
    title: t("channels.title"),
    lead: wallets.length ? t("channels.trusted") : t("channels.no-wallet"),
    back: app.home,
    body: [
      wallets.map((wallet) => [
        walletCard(wallet),
        wallet.lightning && [lightningButtons(app, wallet.lightning), lightningActivity(app, wallet.lightning)],
        wallet.channels.length > 0 && [el("h2", {}, t("channels.each")), el("ul", { class: "channels" }, wallet.channels.map((one) => channelCard(wallet, one)))],
        wallet.left_out > 0 && el("p", { class: "foot" }, t("channels.left-out", { count: wallet.left_out })),
      ]),
      wallets.length > 0 && el("p", { class: "foot" }, t("channels.source")),
    ],
  };
}
channels.live = true;

// Say that a request funds a channel. Only a member's node can verify that. Anybody else has the word of the first
// device, which may also have made the request.
export async function fundingNote(app, request) {
  const { sats, peer } = request.funds_channel ?? {};
  if (peer) return notice("info", el("p", {}, t("channel.funds", { amount: money(sats), peer: peerName(peer) })));
  if (request.channel_payment) return undefined;
  const wallet = (await channelWallets(app, 9_000)).find((one) => one.wallet === request.wallet);
  const funded = wallet?.channels.find((one) => one.is_certified && one.we_fund && one.funding_txid === request.txid && one.sats === request.sent_sats);
  return funded && el("p", { class: "claim" }, t("channel.funds.reported", { first: firstDevice(), amount: money(funded.sats), peer: peerName(funded.peer) }));
}
