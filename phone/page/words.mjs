// Formatting of numbers, times, names and a node's own sentences for the screen.
import { locale, t } from "./text.mjs";

// Points and commas between thousands mean opposite things in different countries, so digits are grouped by a space.
const SPACE = "\u202f";

export const grouped = (number) => String(number).replace(/\B(?=(\d{3})+$)/g, SPACE);
export const sats = (number) => t("amount.sat", { number: grouped(number) });

// Sats as a decimal number of BTC, without floating point.
export function inBtc(number) {
  const [whole, part] = String(number).padStart(9, "0").match(/^(\d+)(\d{8})$/).slice(1);
  return `${BigInt(whole)}.${part.replace(/0+$/, "").padEnd(2, "0")}`;
}

export const btc = (number) => t("amount.btc", { number: inBtc(number) });

// A node's sentence without a terminal's spellings: 1_000_000sat, 0.1btc and backticks.
export const plain = (line) =>
  line
    .replace(/\b(\d[\d_]*) ?sat\b/g, (_, number) => sats(number.replaceAll("_", "")))
    .replace(/\b([\d.]+)btc\b/g, (_, number) => t("amount.btc", { number }))
    .replace(/(?<=\d)_(?=\d)/g, SPACE)
    .replaceAll("`", "");

export const sentence = (line) => plain(line.charAt(0).toUpperCase() + line.slice(1));

const FOR_A_TERMINAL = /`(assent |--)|\s--[a-z]|\.(yaml|json|db)\b|\bpolicy-[a-z]|`[a-z]+[._][a-z._]+`/;

// A node's line as a sentence, without the clauses that name commands, options, files or tags; or "".
export function withoutCommands(line) {
  const kept = line.split("; ").filter((clause) => !FOR_A_TERMINAL.test(clause)).join("; ").replace(/\b([0-9a-f]{8})[0-9a-f]{56}\b/g, "$1…");
  return kept && sentence(/[.!?]$/.test(kept) ? kept : `${kept}.`);
}

export function length(ms) {
  const minutes = Math.max(0, Math.ceil(ms / 60_000)), hours = Math.floor(minutes / 60), days = Math.floor(hours / 24);
  const both = (larger, smaller, count) => (count ? t("time.two", { larger, smaller: t(smaller, { count }) }) : larger);
  if (days > 1) return both(t("time.days", { count: days }), "time.hours", hours % 24);
  return hours ? both(t("time.hours", { count: hours }), "time.minutes", minutes % 60) : t("time.minutes", { count: minutes });
}

// A time that is left, without minutes if it is hours. The terminal rounds alike (`remaining` in policy/profile/wording.py).
export const remaining = (ms) => length(ms > 3 * 3_600_000 ? Math.floor((ms + 300_000) / 3_600_000) * 3_600_000 : ms);

export const until = (ms) => remaining(ms - Date.now());

// An age in its largest unit only.
export function ago(ms) {
  const age = Date.now() - ms, step = [86_400_000, 3_600_000, 60_000].find((one) => age >= one);
  return step ? t("time.ago", { length: length(age - (age % step)) }) : t("time.now");
}

export const day = (ms) => new Date(ms).toLocaleDateString(locale, { day: "numeric", month: "long", year: "numeric" });

export function moment(ms) {
  const date = new Date(ms), year = date.getFullYear() === new Date().getFullYear() ? undefined : "numeric";
  return date.toLocaleString(locale, { day: "numeric", month: "short", year, hour: "2-digit", minute: "2-digit" });
}

export const names = (all) => new Intl.ListFormat(locale, { type: "conjunction" }).format(all);
export const oneOf = (all) => new Intl.ListFormat(locale, { type: "disjunction" }).format(all);

// The requester's display name. `assent start` names a device's client after the device.
export const asker = (name) => name.replace(/-client$/, "");

let first = "";

export const setFirstDevice = (name) => { first = name ?? ""; };

// A device's name is an ordinary word such as home or offline, so a sentence needs it in quotes.
export const firstDevice = () => (first ? quoted(first) : t("app.first-device"));

// A text that somebody else wrote, with its invisible characters spelled out.
export const visible = (text) => text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (char) => `\\u{${char.codePointAt(0).toString(16)}}`);

// The same in quotes, which it cannot close.
export const quoted = (text) => t("text.quoted", { text: visible(text.replace(/[“”]/g, '"')) });

export const short = (id) => id.slice(0, 16).match(/.{4}/g).join(" ");

// What a network's coins are, for use inside a sentence.
export const coins = (network) => (network === "mainnet" ? t("network.mainnet") : t("network.test", { network }));
