// The status of the other devices, from their own signed messages, and what keeps this device from signing.
import { banner, button, card, details, el, facts, notice, row, rows } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { ago, firstDevice, length, names, oneOf, quoted, withoutCommands } from "../../words.mjs";
import { gatewayAddress } from "../joining/links.mjs";
import { alarmTroubles, explained, nodeAlarmNotices } from "./node-alarms.mjs";
import { secondCard } from "./second.mjs";

// A node that is on answers a new connection within seconds, but its heartbeat can take longer.
const ANSWERED_MS = 12_000, CHECKING_MS = 30_000;

let watched, connectedAt = 0;

// Return true in the first moments of a connection, before the other devices can have answered.
function isChecking(app, ms = CHECKING_MS) {
  if (watched !== app.phone) {
    [watched, connectedAt] = [app.phone, Date.now()];
    app.phone.addEventListener("line", ({ detail }) => { if (detail.up) connectedAt = Date.now(); });
  }
  return app.connection === "connecting" || (!app.isCutOff && Date.now() - connectedAt < ms);
}

const skew = (key, ms, name) => t(`${key}.${ms > 0 ? "ahead" : "behind"}`, { name, length: length(Math.abs(ms)) });

const trust = (app, label, peer) => button(label, async () => { await app.proven({ do: "end-quarantine", peer }); await app.again(); }, "no key");

// A newcomer has heard only its first device, so it cannot say which of two clocks is wrong.
export function clockNotices({ clock_off_ms: ownMs, wrong_clocks: others = {} }) {
  const offsets = ownMs ? [[firstDevice(), -ownMs]] : Object.entries(others);
  return offsets.map(([name, ms]) => notice("bad", skew("devices.other-clock", ms, name)));
}

// These have a notice of their own. A peer that is silent is none of this device's troubles.
const SHOWN_ELSEWHERE = /^(rollback|peer-hidden|roster-split|version-mismatch|chain-|channel-)/;

// A phone has no terminal, and offers its restored limits for review.
function ownAlarms(app, { heads }) {
  const isShown = ({ code }) => !SHOWN_ELSEWHERE.test(code) && (app.state.desk || code !== "policy-outdated");
  return alarmTroubles((heads?.alarms ?? []).filter(isShown), quoted(app.state.name)).map(({ code, about, more, ...trouble }) => {
    if (code.startsWith("peer-")) return { ...trouble, more: () => trust(app, t("devices.trust", { name: about }), about) };
    return app.state.desk ? { ...trouble, more } : trouble;
  });
}

// Each trouble is {kind, title, text}, with `more` for the devices view. A treasurer's status has no `heads`.
function troubles(app, status) {
  const { heads, wrong_clocks: clocks = {} } = status, checking = isChecking(app);
  const resume = () => [el("p", {}, t("devices.resume.why")), trust(app, t("devices.resume"), "")];
  const isWaiting = heads && !heads.quarantine && !heads.settled && heads.waits_for > 0;
  const isOverdue = isWaiting && (!isChecking(app, ANSWERED_MS) || heads.peers.some((peer) => peer.hidden && heads.waits_of.includes(peer.name)));
  const awaited = isWaiting && (heads.waits_for === 1 ? oneOf : names)(heads.waits_of);
  return [
    heads?.quarantine && { kind: "bad", title: t("devices.old-data"), text: t("devices.old-data.text", { name: heads.quarantine.seen_by }), more: resume },
    isOverdue && { kind: "wait", title: t("devices.unproven"), text: t("devices.unproven.text", { names: awaited }), more: resume },
    status.clock_off_ms && { kind: "bad", title: t("devices.own-clock"), text: skew("devices.own-clock", status.clock_off_ms) },
    ...Object.entries(clocks).map(([name, ms]) => ({ kind: "bad", title: t("devices.other-clock", { name }), text: skew("devices.other-clock", ms, name) })),
    ...ownAlarms(app, status),
    status.policies?.length === 0 && { kind: "bad", title: t("devices.no-rules"), text: t("devices.no-rules.text"), view: "change" },
    Object.keys(status.unread ?? {}).length > 0 && { kind: "bad", title: t("devices.unread"), text: t("devices.unread.text") },
    status.trouble && !checking && {
      kind: "wait", title: t("devices.trouble"), text: t("devices.trouble.text", { first: firstDevice() }),
      more: () => withoutCommands(status.trouble) && details(el("p", {}, withoutCommands(status.trouble))),
    },
  ].filter(Boolean);
}

// The banners of the home view.
export const deviceTroubles = (app, status) => troubles(app, status).map((one) => {
  const view = one.view ?? "devices";
  return app.has(view) ? banner(one.kind, one.title, one.text, () => app.go(view)) : explained(one);
});

// The same for a request that waits, with the first device's alarms. Any of them may be what it waits for.
export async function obstacles(app) {
  const status = await app.ask({ do: "status" }).catch(() => ({}));
  return [deviceTroubles(app, { ...status, trouble: "" }), await nodeAlarmNotices(app)];
}

// Return the kind and the text of a device's badge, and a sentence if it needs one.
function presence(app, peer) {
  const heard = peer.heard_s !== null && t("devices.heard", { ago: ago(Date.now() - peer.heard_s * 1000) });
  if (app.isCutOff) return ["idle", t("devices.unknown"), heard];
  if (peer.hidden || (!heard && !isChecking(app))) return ["idle", t("devices.silent"), heard, t(peer.name === app.state.first_device ? "devices.silent.first" : "devices.silent.text")];
  return heard ? ["good", t("devices.online"), peer.heard_s >= 60 && heard] : ["idle", t("devices.checking")];
}

function device(app, peer) {
  const [kind, state, ...lines] = presence(app, peer), { name } = peer;
  return card(
    el("h2", {}, name, el("span", { class: `badge state ${kind}` }, state)),
    name === app.state.first_device && el("p", { class: "soft" }, t("devices.first")),
    lines.map((line) => line && el("p", { class: "soft" }, line)),
    peer.frozen?.length > 0 && notice("frozen", t("devices.frozen", { wallets: names(peer.frozen) })),
    peer.heard_s !== null && Math.abs(peer.clock_off_ms ?? 0) > 60_000 + peer.heard_s * 1000 && notice("wait", skew("devices.other-clock", peer.clock_off_ms, name)));
}

export async function devices(app) {
  const status = await app.ask({ do: "status" }), { door, release } = app.state;
  return {
    title: t("devices.title"),
    lead: t(status.heads ? "devices.lead" : "devices.lead.no-share", { name: status.name }),
    back: app.back,
    body: [
      troubles(app, status).map(explained),
      status.heads && app.isCutOff && notice("wait", t("devices.offline")),
      status.heads?.peers.map((peer) => device(app, peer)),
      app.has("second") && secondCard(app),
      rows(
        status.policies?.length === 0 && app.has("change") && row(t("devices.give-rules"), "", () => app.go("change")),
        app.has("moved") && row(t("devices.moved"), "", () => app.go("moved")),
        app.has("client") && row(t("client.title"), "", () => app.go("client"))),
      (door || release) && details(facts([[t("devices.door"), door && gatewayAddress(door)], [t("devices.release"), release && el("code", {}, release.match(/.{8}/g).join(" "))]])),
    ],
  };
}
devices.live = true;
