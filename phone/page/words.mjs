// Formatting of numbers, times and a node's messages for the screen.
const SPACE = "\u202f";

export const grouped = (number) => String(number).replace(/\B(?=(\d{3})+$)/g, SPACE);
export const sats = (number) => `${grouped(number)}\u00a0sat`;
export const btc = (number) => {
  const [whole, part] = String(number).padStart(9, "0").match(/^(\d+)(\d{8})$/).slice(1);
  return `${BigInt(whole)}.${part.replace(/0+$/, "").padEnd(2, "0")}\u00a0BTC`;
};

// 1_000_000sat and 0.1btc, as nodes and policies write them.
export const plain = (line) =>
  line
    .replace(/\b(\d[\d_]*)sat\b/g, (_, number) => sats(number.replaceAll("_", "")))
    .replace(/\b([\d.]+)btc\b/g, "$1\u00a0BTC")
    .replaceAll("`", "");

export const sentence = (line) => plain(line[0].toUpperCase() + line.slice(1));

export function length(ms) {
  const minutes = Math.max(0, Math.ceil(ms / 60_000));
  const [days, hours] = [Math.floor(minutes / 1440), Math.floor((minutes % 1440) / 60)];
  if (days > 1) return hours ? `${days} days ${hours} h` : `${days} days`;
  if (minutes >= 60) return minutes % 60 ? `${Math.floor(minutes / 60)} h ${minutes % 60} min` : `${minutes / 60} h`;
  return minutes === 1 ? "a minute" : `${minutes} minutes`;
}

export const ago = (ms) => (Date.now() - ms < 60_000 ? "just now" : `${length(Date.now() - ms)} ago`);

export const day = (ms) => new Date(ms).toLocaleDateString("en-GB", { day: "numeric", month: "long", year: "numeric" });
export const moment = (ms) =>
  new Date(ms).toLocaleString("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" });

export const names = (all) => (all.length < 2 ? all.join("") : `${all.slice(0, -1).join(", ")} and ${all.at(-1)}`);

// The requester's display name. `assent start` names a device's client after the device.
export const asker = (name) => name.replace(/-client$/, "");

// Quote a text that somebody else wrote. It cannot close the quotes, and its invisible characters are spelled out.
export const quoted = (text) =>
  `“${text.replace(/[“”]/g, '"').replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (char) => `\\u{${char.codePointAt(0).toString(16)}}`)}”`;

// A reason without its leading machine-readable code.
export const reason = (line) => plain(line.replace(/^[a-z-]+: /, ""));

export const short = (id) => id.slice(0, 16).match(/.{4}/g).join(" ");

export const MONEY = {
  regtest: "money for trying",
  signet: "test money",
  testnet4: "test money",
  mainnet: "real money",
};
