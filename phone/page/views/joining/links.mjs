// The links that a first device shows: an invitation (#j=), a restore link (#r=) and a new address (#d=).
import { button, el, field, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { scan } from "../../scan.mjs";
import { isApp, paste } from "../../system.mjs";
import { t } from "../../text.mjs";

const PIN = /^([0-9a-z]{50})\./;
// The worker checks an invitation, which has a checksum. It reads the last fragment, so a link may have only one.
const WHERE = String.raw`(\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z.-]+):\d{1,5}`;
const WHOLE = new RegExp(`^#(j=[^#]+|d=${WHERE}|r=${WHERE}/[0-9a-f]{32})$`);

export const pinOf = (where) => PIN.exec(where)?.[1];

// Return the fragment of a scanned or pasted link. The page that it names is never opened.
// Only the app can check a pin, and it connects to no address without one.
export function linkOf(text, invalid = "link.invalid") {
  const isForApp = /^assent:#/i.test(text.trim());
  const found = /(?:^|#)([jrd]=\S*)/.exec(isForApp ? text.toLowerCase() : text.trim()); // some scanners change the case
  if (!found) throw new Failure(t(invalid), { field: "link" });
  const link = `#${found[1]}`, isPinned = PIN.test(link.slice(3));
  const isForPage = !isForApp && !isPinned && /:\d/.test(link);
  if (isApp ? isForPage : isPinned || isForApp) throw new Failure(t("link.other-kind"), { field: "link" });
  if (!WHOLE.test(link) || (isApp && !isPinned)) throw new Failure(t("link.incomplete"), { field: "link" });
  return link;
}

// Return true if the page was opened by a restore link or a new address, whose maker chose the page.
export const wasOpenedByLink = () => /^#[rd]=/.test(location.hash);

// Show a gateway's address. The host comes first, because an owner recognises it and not the pin.
export function gatewayAddress(where) {
  const pin = pinOf(where);
  return [el("bdi", {}, where.replace(PIN, "")), pin && el("span", { class: "soft" }, t("link.pin", { pin: `${pin.slice(0, 8)}…` }))];
}

// The field `link`, with buttons that fill it and then call `take` with its text.
export function linkField({ label, hint = "", value, take, scanLabel = t("link.scan"), scanKind = "quiet" }) {
  const fill = (get) => async () => {
    const text = await get();
    if (!text) return;
    document.getElementById("link").value = text;
    await take?.(typed("link"));
  };
  const pasted = async () => {
    const text = await paste();
    if (!text) throw new Failure(t("link.no-paste"), { field: "link" });
    return text;
  };
  return el("div", { class: "stack" },
    button(scanLabel, fill(scan), scanKind),
    field("link", label, hint, { inputmode: "url", value }, button(t("send.paste"), fill(pasted), "quiet small")));
}
