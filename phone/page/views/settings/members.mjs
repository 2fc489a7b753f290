// The members of the cluster, grouped by device or person, and their suspension.
import { banner, button, card, details, el, facts, folded, notice, row, rows } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { names, oneOf } from "../../words.mjs";
import { save } from "./backup.mjs";
import { newWords, shareNews, stillHolds, unfinished } from "./shares.mjs";
import { onComputer } from "../technical.mjs";

export function changeBanner(app, change) {
  const state = !change.needs_answer ? "waits" : change.answer ? "again" : "asks";
  return banner(change.needs_answer ? "asks" : "wait", t(change.nodes ? "members.banner.nodes" : "members.banner", { name: change.proposer }),
    t(`members.banner.${state}`), () => app.go("membership", { id: change.id }));
}

// Each line names two devices with their releases, and the one to upgrade.
export const releaseNotice = (app, { other_releases: lines }) => lines?.length > 0 && notice("bad",
  el("b", {}, t("members.releases")), lines.map((line) => el("p", {}, line)), el("p", {}, t("members.releases.text")),
  app.state.role !== "viewer" && button(t("safety.title"), () => app.go("safety"), "no"));

// What the home view says about the members.
export function memberNews(app, shown) {
  const coordinators = shown.members.filter((one) => one.kind === "coordinator").map((one) => one.name);
  const dealing = unfinished(shown).flatMap((one) => one.changes);
  const split = shown.split ? [notice("bad", t("members.split"))] : [];
  if (shown.removed && !dealing.length && !stillHolds(shown)) return [...split, notice("bad", t("members.removed"))];
  return [
    ...split,
    releaseNotice(app, shown),
    stillHolds(shown) || (shown.removed && notice("wait", el("p", {}, t("members.removed.needed")), onComputer([t("members.removed.command")]))),
    shown.cut_off && notice("bad", el("p", {}, t("members.cut-off")), onComputer([t("members.cut-off.command", { names: oneOf(coordinators) })]),
      app.has("moved") && button(t("members.cut-off.link"), () => app.go("moved"), "no")),
    shareNews(app, shown),
    ...shown.changes.filter((one) => one.needs_answer || !dealing.includes(one.id)).map((one) => changeBanner(app, one)),
  ].filter(Boolean);
}

// What a member may do, as a sentence.
export function roleOf({ kind, roles = [], receives_for: wallet }) {
  if (wallet) return t("members.role.receiver", { wallet });
  if (kind !== "person") return t(`members.role.${kind}`);
  return roles.join() === "treasurer" ? t("members.role.treasurer") : t(roles.length ? "members.role.roles" : "members.role.person", { roles: names(roles) });
}

// Return lists of members, each led by a device or person.
function groups(shown) {
  const all = [...shown.members, ...shown.former.filter((one) => one.kept_in.length)];
  const hostOf = (one) => all.find((host) => host.parts?.includes(one.identity));
  return all.filter((one) => !hostOf(one)).map((host) => [host, ...all.filter((one) => hostOf(one) === host)]);
}

const maySuspend = (shown, one) => shown.suspended !== null && !one.suspended && one.name !== shown.me;

const part = (one) => el("li", {},
  roleOf(one), one.suspended && [" ", el("span", { class: "badge" }, t("members.suspended"))],
  one.not_counted_in.length > 0 && el("p", { class: "soft" }, t("members.not-counted", { wallets: names(one.not_counted_in) })),
  one.kept_in.length > 0 && el("p", { class: "soft" }, t("members.kept", { wallets: names(one.kept_in) })));

function group(app, shown, parts) {
  const [{ name, identity }] = parts;
  return el("li", {},
    el("div", { class: "who" }, el("h3", {}, name), name === shown.me ? el("span", { class: "soft" }, t("safety.this"))
      : parts.some((one) => maySuspend(shown, one)) && Object.assign(button(t("members.suspend"), () => app.go("suspend", { identity }), "link"), { ariaLabel: t("members.suspend.name", { name }) })),
    el("ul", { class: "roles" }, parts.map(part)));
}

function files(app) {
  const file = el("input", { type: "file", id: "members-file", accept: ".json,application/json" });
  const load = async () => {
    if (!file.files.length) throw new Error(t("members.file.missing"));
    await app.ask({ do: "import-members", file: await file.files[0].text() });
    await app.again();
  };
  return folded(t("members.files"),
    el("p", {}, t("members.files.text")),
    onComputer([t("members.files.command")]),
    el("div", { class: "field" }, el("label", { for: file.id }, t("members.file")), file),
    button(t("members.file.load"), load, "quiet"),
    button(t("members.file.save"), async () => save((await app.ask({ do: "export-members" })).file, `members-${app.state.name}`), "quiet"));
}

// Offer to acknowledge the current epoch on a device that has acknowledged a rival.
function boundToRival(app, shown) {
  const go = async () => {
    await app.phone.ask({ do: "acknowledge-epoch", id: shown.epoch_id }, await app.passkey());
    await app.again();
  };
  return notice("wait", el("p", {}, t("members.rival", { id: shown.epoch_id.slice(0, 16) })),
    onComputer([t("members.rival.command")]), button(t("members.rival.confirm"), go, "no key"));
}

const SECTIONS = { devices: ["node"], people: ["person", "viewer"], services: ["client", "coordinator"] };

export async function members(app) {
  const shown = await app.ask({ do: "members" }), all = groups(shown);
  const gone = shown.former.filter((one) => !one.kept_in.length).map((one) => one.name);
  const section = ([key, kinds]) => {
    const listed = all.filter(([host]) => kinds.includes(host.kind));
    return listed.length > 0 && [el("h2", {}, t(`members.${key}`)), el("ul", { class: "card members" }, listed.map((parts) => group(app, shown, parts)))];
  };
  return {
    title: t("members.title"),
    lead: t("members.lead", { count: shown.quorum }),
    back: app.back,
    body: [
      memberNews(app, shown),
      shown.needs_new_words && notice("wait", newWords(shown.me)),
      shown.unacknowledged.length > 0 && notice("wait", t("members.unconfirmed", { names: names(shown.unacknowledged) })),
      shown.bound_to_rival?.includes(shown.me) && boundToRival(app, shown),
      Object.entries(SECTIONS).map(section),
      rows(!unfinished(shown).length && shown.resharings.some((one) => one.stage === "done") && row(t("members.last-change"), "", () => app.go("shares"))),
      el("div", {}, app.state.role !== "viewer" && files(app), details(facts([[t("members.version"), String(shown.epoch)], [t("members.id"), shown.epoch_id.slice(0, 16)], [t("members.former"), names(gone)]]))),
    ],
  };
}
members.live = true;

export async function suspend(app, { identity }) {
  const shown = await app.ask({ do: "members" }), all = groups(shown).find(([host]) => host.identity === identity) ?? [];
  const parts = all.filter((one) => maySuspend(shown, one)), name = all[0]?.name;
  if (!parts.length) return { title: t("members.suspend.none"), back: app.back };
  // The node suspends a device or person with all of its parts, so those can be chosen only without it.
  const isWhole = parts[0] === all[0];
  const follow = ({ target }) => parts.slice(1).forEach((_, at) => Object.assign(document.getElementById(`part-${at + 1}`), { checked: target.checked, disabled: target.checked }));
  const box = (one, at) => el("label", { class: "choice" },
    Object.assign(el("input", { type: "checkbox", id: `part-${at}`, checked: true }), isWhole && (at ? { disabled: true } : { onchange: follow })), el("span", {}, roleOf(one)));
  const go = async () => {
    const chosen = parts.filter((_, at) => parts.length === 1 || document.getElementById(`part-${at}`).checked);
    if (!chosen.length) throw new Error(t("members.suspend.choose"));
    const secret = await app.passkey();
    for (const one of chosen) await app.phone.ask({ do: "suspend-member", member: one.identity }, secret.slice());
    app.back();
  };
  return {
    title: t("members.suspend.title", { name }),
    lead: t("members.suspend.lead", { name }),
    back: app.back,
    body: [
      card(parts.length > 1 ? [isWhole && el("p", {}, t("members.suspend.parts", { name })), parts.map(box)] : el("p", {}, roleOf(parts[0]))),
      notice("wait", t("members.suspend.effect")),
      all.length === 1 && all[0].kind === "node" && el("p", { class: "soft" }, t("members.suspend.services")),
    ],
    acts: [button(t("members.suspend.name", { name }), go, "wrong key")],
  };
}
