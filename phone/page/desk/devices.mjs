// The members and how their devices are: a card for the overview, and the full list.
import { button, card, command, el } from "../dom.mjs";
import { t } from "../text.mjs";
import { changeBanner } from "../views/settings/members.mjs";
import { ago, asker, visible } from "../words.mjs";
import { pill } from "./entries.mjs";

const TONES = { online: "good", offline: "off", unknown: "off", "other-release": "bad" };

function health(app, name) {
  const device = app.condition.devices.find((one) => one.name === name) ?? { state: "unknown" };
  return {
    pills: [
      device.is_frozen && pill("frozen", t("desk.device.frozen")),
      device.has_wrong_clock && pill("bad", t("desk.device.wrong-clock")),
      pill(TONES[device.state], t(`desk.device.${device.state}`)),
    ],
    seen: device.state === "offline" && device.heard_ms ? t("desk.device.seen", { ago: ago(device.heard_ms) }) : "",
  };
}

function item(app, member, me) {
  const { pills, seen } = member.kind === "node" ? health(app, member.name) : {};
  const more = member.name === me ? t("desk.device.this") : seen || (member.name === app.state.first_device && t("desk.device.first"));
  return el("li", {},
    el("span", { class: "lines" }, el("bdi", {}, visible(member.name)), " ", more && el("small", {}, more)),
    member.suspended && pill("bad", t("desk.device.suspended")), pills);
}

const list = (app, shown, members) => el("ul", { class: "parties" }, members.map((member) => item(app, member, shown.me)));
const ofKind = (shown, kind) => shown.members.filter((member) => member.kind === kind);

// A viewer keeps no key in the dashboard, so it asks how the devices are only when its owner wants that.
function check(app) {
  const { checked_ms: checked } = app.condition;
  const act = async () => { await app.connect(t("desk.passphrase.check")); await app.again(); };
  return checked !== null && el("div", { class: "pair" },
    el("small", {}, checked ? t("desk.devices.checked", { ago: ago(checked) }) : t("desk.devices.unchecked")),
    button(t("desk.devices.check"), act, "quiet small key"));
}

export const devicesCard = (app, shown, wallet) =>
  card(
    el("div", { class: "line" }, el("h2", {}, t("desk.devices")), wallet && el("small", {}, t("desk.devices.needed", { needed: wallet.t, count: wallet.n }))),
    list(app, shown, ofKind(shown, "node")), check(app));

export async function members(app) {
  const shown = await app.ask({ do: "members" });
  const nodes = ofKind(shown, "node"), nodeNames = new Set(nodes.map(({ name }) => name));
  const payers = ofKind(shown, "client").filter(({ name }) => !nodeNames.has(asker(name)));
  const viewers = ofKind(shown, "viewer");
  const group = (key, all, ...more) =>
    all.length > 0 && card(el("h2", {}, t(`desk.members.${key}`)), el("p", { class: "soft" }, t(`desk.members.${key}.lead`)), list(app, shown, all), more);
  return {
    title: t("desk.nav.members"),
    body: [
      shown.changes.map((one) => changeBanner(app, one)),
      el("div", { class: "groups" },
        group("nodes", nodes, check(app)), group("people", ofKind(shown, "person")), group("clients", payers),
        group("viewers", viewers.filter((one) => !one.receives_for)), group("receivers", viewers.filter((one) => one.receives_for))),
      app.state.role !== "viewer" && el("div", {}, el("p", { class: "soft" }, t("desk.members.how")), command("assent member --help")),
    ],
  };
}
members.live = true;
