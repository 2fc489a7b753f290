// A round trip to the air-gapped signer: show the bundle, scan the answer, submit it. Only export and submission need a network.
import { button, card, choice, command, el, facts, fault, field, folded, notice, qr, row, typed } from "../../dom.mjs";
import { scan } from "../../scan.mjs";
import { download } from "../../system.mjs";
import { has, t } from "../../text.mjs";
import { firstDevice, grouped, moment, names } from "../../words.mjs";
import { warnings } from "./spend.mjs";

const FRAME_MS = 250;
const MAX_FILE_BYTES = 8 * 1024 ** 2; // the largest bundle as text

const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const turn = (app, view, request) => app.go(view, { request }, { replace: true });

// Some texts have a variant for a request that signs a text.
const worded = (trip, key, values) => t(trip.is_proof && has(key + ".proof") ? key + ".proof" : key, values);

async function fetched(app, request, to = "") {
  if (app.connection !== "up") throw new Error(t("carry.offline", { first: firstDevice() }));
  const { which } = await app.phone.act("export", { request, to });
  await app.known();
  await app.go(which ? "whither" : "codes", { request, which }, { replace: true });
}

export const carry = (app, request) => app.state.role === "node" && app.has("codes") &&
  button(t("carry.begin"), () => (app.state.trips?.includes(request) ? resume(app, request) : fetched(app, request)), "quiet");

export async function resume(app, request) {
  await app.go((await app.phone.act("trip", { request })).outcome ? "carried" : "codes", { request });
}

const forget = (app, request, label, kind) =>
  button(label, async () => { await app.phone.act("forget", { request }); await app.known(); await app.home(); }, kind);

export const whither = (app, { request, which }) => ({
  title: t("carry.which"),
  lead: t("carry.which.lead"),
  back: app.home,
  acts: which.map((name) => button(name, () => fetched(app, request, name), "no")),
});

// Animate the frames, with the screen kept on, until another view is shown.
async function animate(draw, isOld) {
  const awake = navigator.wakeLock?.request("screen").catch(() => {});
  try {
    for (let step = 0; !isOld(); step++) await Promise.all([draw(step), new Promise((later) => setTimeout(later, FRAME_MS))]);
  } catch (error) {
    if (!isOld()) fault(error.message);
  }
  (await awake)?.release();
}

export async function codes(app, { request }, isOld) {
  const one = await app.phone.act("trip", { request });
  const file = Uint8Array.from(one.file.match(/../g), (pair) => parseInt(pair, 16));
  const form = choice("form", t("carry.form"), ["bbqr", "ur"].map((one) => [one, t(`carry.form.${one}`)]));
  const size = choice("size", t("carry.size"), [["11", t("carry.coarse")], ["18", t("carry.medium")], ["27", t("carry.fine")]], "18");
  const stage = el("div", { class: "frames" }), place = el("p", { class: "foot" });
  animate(async (step) => {
    const { count, rows } = await app.phone.act("frame", { request, step, form: form.lastChild.value, version: Number(size.lastChild.value) });
    stage.replaceChildren(count ? qr(rows, t("carry.codes")) : t("carry.too-many"));
    place.textContent = count ? t("carry.frame", { frame: (step % count) + 1, count, bytes: grouped(file.length) }) : "";
  }, isOld);
  return {
    title: t("carry.show", { name: one.to }),
    lead: worded(one, "carry.show.lead", { name: one.to }),
    back: app.home,
    body: [
      one.good_until_ms < Date.now() && notice("bad", worded(one, "carry.expired")),
      one.needs_own && notice("wait", t("carry.locks")),
      warnings(one),
      stage,
      place,
      command("assent offline sign --camera --qr", t("carry.show.command", { name: one.to })),
      card(facts([
        [t("carry.words"), el("b", {}, one.match_words)],
        [t("carry.number"), one.number && el("code", {}, one.number)],
        [t("carry.until"), moment(one.good_until_ms)],
        [t("carry.approved"), names(one.approved)],
      ]), el("p", { class: "soft" }, worded(one, "carry.take-along"))),
      folded(t("carry.more"),
        el("div", { class: "pair even" }, form, size),
        button(t("carry.save"), () => download(new File([file], `to-${one.to}-${request.slice(0, 8)}.bundle`, { type: "application/octet-stream" })), "quiet"),
        button(t("carry.again"), () => fetched(app, request, one.to), "quiet"),
        forget(app, request, t("carry.forget"), "quiet")),
    ],
    acts: [button(t("carry.answer"), () => turn(app, "bring", request))],
  };
}

export function bring(app, { request }) {
  const take = (bytes, first, all) => app.phone.act("take", { request, data: hex(bytes), first, all });
  const taken = () => { app.chores.reset(); return turn(app, "carried", request); };
  const scanned = async () => {
    let seen = 0;
    const missing = async (text) => {
      const { have, needed } = await take(new TextEncoder().encode(text), seen++ === 0, false);
      return needed ? have < needed && t("carry.scanned", { have, needed }) : t("carry.not-answer");
    };
    if (await scan(missing)) await taken();
  };
  const given = async () => {
    const chooser = document.getElementById("file"), file = chooser.files[0] ?? new Blob([typed("text")]);
    chooser.value = ""; // a wrong file must not hide what is pasted next
    if (file.size > MAX_FILE_BYTES) throw new Error(t("carry.too-large"));
    await take(new Uint8Array(await file.arrayBuffer()), true, true);
    await taken();
  };
  return {
    title: t("carry.answer"),
    lead: t("carry.answer.lead"),
    back: () => turn(app, "codes", request),
    body: [card(
      field("file", t("carry.file"), t("carry.file.hint"), { type: "file" }),
      el("div", { class: "field" }, el("label", { for: "text" }, t("carry.text")), el("textarea", { id: "text", rows: 4, spellcheck: "false" })),
      button(t("carry.take"), given, "no"))],
    acts: [button(t("carry.scan"), scanned)],
  };
}

const KINDS = { held: "wait", awaited: "wait", final: "good", refused: "bad", "nonces-lost": "bad", ended: "bad", unknown: "bad" };

// The status of a round trip. A stored answer is submitted in the background.
export async function stands(app, request) {
  const one = await app.phone.act("trip", { request });
  const waits = KINDS[one.outcome] === "wait";
  const trouble = waits && app.connection === "up" && app.chores.every(15_000, `hand-in ${request}`, () => app.phone.act("hand-in", { request }));
  const key = `carry.is.${Object.hasOwn(KINDS, one.outcome) ? one.outcome : "unfit"}`;
  const said = one.outcome && { kind: KINDS[one.outcome] ?? "bad", title: worded(one, key), lead: worded(one, `${key}.text`, { who: one.who ?? "", first: firstDevice() }) };
  return { ...one, waits, trouble, ...said };
}

// The home view's rows for the round trips that are not finished.
export const tripRows = (app) => Promise.all((app.state.trips ?? []).map(async (request) => {
  const one = await stands(app, request);
  return row(t("carry.row", { name: one.to }), one.title ?? one.match_words, () => resume(app, request));
}));

export async function carried(app, { request }) {
  const one = await stands(app, request);
  if (!one.outcome) return turn(app, "codes", request);
  const isOver = ["final", "ended"].includes(one.outcome);
  return {
    title: one.title,
    back: app.home,
    body: [
      notice(one.kind, one.lead),
      one.trouble && notice("wait", el("p", {}, one.trouble), el("p", {}, t("carry.retries"))),
      card(facts([[t("carry.words"), one.match_words], [t("carry.until"), !isOver && moment(one.good_until_ms)]])),
    ],
    acts: isOver ? [forget(app, request, t("do.done"))] : [
      one.waits ? button(t("do.done"), app.home) : button(t("carry.again"), () => fetched(app, request, one.to)),
      button(t("carry.back"), () => turn(app, "codes", request), "quiet"),
    ],
  };
}
carried.live = true;
