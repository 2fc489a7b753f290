// The nodes' alarms, each with its next step, and the notice that this phone takes part in a rescue.
import { command, details, el, notice } from "../../dom.mjs";
import { has, t } from "../../text.mjs";
import { firstDevice, quoted } from "../../words.mjs";

const EVERY_MS = 60_000;

const DEVICE_NAME = /^[a-z0-9][a-z0-9-]{0,30}$/;

export const rescueNotice = ({ state, connection }) => state.rescuer && connection !== "down" &&
  notice("warn", el("b", {}, t("rescue.connected", { name: state.rescuer })), el("p", {}, t("rescue.connected.text")));

function troubleOf({ code, about }, raiser) {
  const known = `node-alarm.${code.replace(/^policy-chain-.*/, "no-view")}`, key = has(known) ? known : "node-alarm.other";
  const name = DEVICE_NAME.test(about) ? about : "NAME"; // another device's text must not get into a command
  const typed = has(`${key}.command`) ? t(`${key}.command`, { name }) : "assent doctor";
  return {
    code,
    about,
    kind: key === "node-alarm.no-view" ? "wait" : "bad",
    title: t("node-alarm.title", { name: quoted(about) }),
    text: t(key, { name: quoted(about), raiser }),
    more: () => [command(typed, t("node-alarm.where", { raiser })), !has(known) && details(el("code", {}, code))],
  };
}

// Word the alarms of the node `raiser`, which is in quotes, each text once. `more` has the command to type there.
export const alarmTroubles = (alarms, raiser) =>
  [...new Map(alarms.map((alarm) => troubleOf(alarm, raiser)).map((trouble) => [trouble.text, trouble])).values()];

export const explained = ({ kind, title, text, more }) => notice(kind, el("b", {}, title), el("p", {}, text), more?.());

// Return the first device's last known alarms at once, and refresh them in the background. The dashboard has its own node's.
export async function nodeAlarmNotices(app, members = {}) {
  if (app.state.desk) return [];
  const ask = (fresh) => app.phone.act("node-alarms", { fresh });
  const { alarms } = await ask(false).catch(() => ({ alarms: [] }));
  app.chores.every(EVERY_MS, "node-alarms", () => ask(true));
  // A split that this phone has seen itself is among the news about members.
  const split = !members.split && notice("bad", t("members.split"));
  const isSplit = ({ code }) => code === "roster-split";
  return [alarms.some(isSplit) && split, alarmTroubles(alarms.filter((alarm) => !isSplit(alarm)), firstDevice()).map(explained)];
}
