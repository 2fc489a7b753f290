// The parts of a request to sign a text (BIP 322) that this device has read itself: the text and the wallet's addresses.
import { address, el, folded } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { grouped } from "../../words.mjs";

// More lines are run together, so that hundreds of them cannot push the rest of the view far away.
const MOST_LINES = 16;

// Spaces that could go unnoticed are marked: those at either end of a line, several in a row, and unusual ones.
const SPACES = /(^\p{Zs}+|\p{Zs}+$|\p{Zs}{2,}|[^\P{Zs} ])/mu;

// The device has refused any text with controls, direction marks or invisible characters.
const line = (text) => el("bdi", {}, text.split(SPACES).map((part, at) => (at % 2 ? el("span", { class: "spaces" }, part) : part)));

// The marks are drawn by the style sheet, so the quotation holds exactly the text.
export function wholeText({ text }) {
  const lines = text.split("\n"), bytes = new TextEncoder().encode(text).length;
  return el("figure", { class: "proof-text" },
    el("figcaption", {}, t("text-proof.text")),
    el("blockquote", { dir: "ltr", translate: "no", class: lines.length > MOST_LINES && "run-together" },
      lines.map((one, at) => [at > 0 && el("span", { class: "break" }, "\n"), line(one)])),
    el("small", {},
      t("text-proof.bytes", { count: bytes, number: grouped(bytes) }),
      lines.length > 1 && [" ", t("text-proof.lines", { number: grouped(lines.length) })],
      SPACES.test(text) && [" ", t("text-proof.spaces")]));
}

export function provenAddresses({ addresses }) {
  if (addresses.length === 1) return el("div", {}, el("small", {}, t("text-proof.address")), address(addresses[0]));
  return folded(t("text-proof.addresses", { count: addresses.length }), el("ol", { class: "proven" }, addresses.map((one) => el("li", {}, el("code", {}, one)))));
}

// A list shows nothing of the text, so that nobody judges it by its start.
export const proofTitle = ({ addresses }) => t("text-proof.row", { count: addresses.length });
