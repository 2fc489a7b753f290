// A round trip to the air-gapped signer: show the bundle, scan the answer, submit it. Only export and submission need a network.
import { button, card, choice, el, facts, fault, field, notice, qr } from "../dom.mjs";
import { scan } from "../scan.mjs";
import { grouped, moment, names, plain } from "../words.mjs";
import { download } from "./backup.mjs";

const FRAME_MS = 250;
const MAX_FILE_BYTES = 8 * 1024 ** 2; // the largest bundle as text

const isOnline = () => Boolean(document.querySelector("#line.up"));
const typed = (id) => document.getElementById(id).value;
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const turn = (app, view, request) => app.go(view, { request }, { replace: true });

async function fetched(app, request, to = "") {
  if (!isOnline()) throw new Error("The codes are made with the first device: connect to it first.");
  const { which } = await app.phone.act("export", { request, to });
  await app.known();
  await app.go(which ? "whither" : "codes", { request, which }, { replace: true });
}

export const carry = (app, request) => app.state.role === "node" &&
  button("Carry to the air-gapped signer", () => (app.state.trips?.includes(request) ? resume(app, request) : fetched(app, request)), "quiet");

export async function resume(app, request) {
  await app.go((await app.phone.act("trip", { request })).outcome ? "carried" : "codes", { request });
}

const forget = (app, request, label, kind) =>
  button(label, async () => { await app.phone.act("forget", { request }); await app.known(); await app.home(); }, kind);

export const whither = (app, { request, which }) => ({
  title: "Which device is the air-gapped signer?",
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
  const form = choice("form", "Form", [["bbqr", "BBQr"], ["ur", "UR"]]);
  const size = choice("size", "Codes", [["11", "Coarse"], ["18", "Medium"], ["27", "Fine"]], "18");
  const stage = el("div", { class: "frames" }), place = el("p", { class: "foot" });
  animate(async (step) => {
    const { count, rows } = await app.phone.act("frame", { request, step, form: form.lastChild.value, version: Number(size.lastChild.value) });
    stage.replaceChildren(count ? qr(rows, "The bundle as animated QR codes") : "Too many codes: choose finer ones, or save it as a file.");
    place.textContent = `${grouped(file.length)} bytes${count ? `, frame ${(step % count) + 1} of ${count}` : ""}`;
  }, isOld);
  const isAlone = one.approved.every((name) => name === app.state.name);
  return {
    title: `Show this to ${one.to}`,
    lead: ["There, run ", el("code", {}, "assent offline sign --camera --qr")],
    back: app.home,
    body: [
      one.good_until_ms < Date.now() && notice("bad", "This bundle has expired: request the payment again."),
      isAlone && notice("bad", "Only this phone has approved. Approve at another device too, then make the codes again."),
      stage,
      place,
      notice("wait", "This phone's nonces are erased when its share locks, five minutes after your approval. Then it cannot finish the payment, so another device should approve too, and stay on."),
      card(facts([
        ["Match words", el("b", {}, one.match_words)],
        ["Good until", moment(one.good_until_ms)],
        ["Approved by", names(one.approved)],
      ]), el("p", { class: "soft" }, "Take along the address as the payee gave it to you, and any number that the asking device shows. The codes stay here without a network.")),
      el("div", { class: "pair even" }, form, size),
      button("Save as a file", () => download(new File([file], `to-${one.to}-${request.slice(0, 8)}.bundle`, { type: "application/octet-stream" })), "quiet"),
      button("Make the codes again", () => fetched(app, request, one.to), "quiet"),
      forget(app, request, "Forget this round trip", "quiet"),
    ],
    acts: [button("Take its answer", () => turn(app, "bring", request))],
  };
}

export function bring(app, { request }) {
  const take = (bytes, first, all) => app.phone.act("take", { request, data: hex(bytes), first, all });
  const taken = () => { app.chores.reset(); return turn(app, "carried", request); };
  const scanned = async () => {
    let seen = 0;
    const missing = async (text) => {
      const { have, needed } = await take(new TextEncoder().encode(text), seen++ === 0, false);
      return needed ? have < needed && `${have} of ${needed} frames` : "This code is not part of an answer.";
    };
    if (await scan(missing)) await taken();
  };
  const given = async () => {
    const chooser = document.getElementById("file"), file = chooser.files[0] ?? new Blob([typed("text")]);
    chooser.value = ""; // a wrong file must not hide what is pasted next
    if (file.size > MAX_FILE_BYTES) throw new Error("This is larger than any answer.");
    await take(new Uint8Array(await file.arrayBuffer()), true, true);
    await taken();
  };
  return {
    title: "Take its answer",
    lead: ["The air-gapped signer shows it as codes with ", el("code", {}, "--qr"), ". This needs no network."],
    back: () => turn(app, "codes", request),
    body: [card(
      field("file", "Its file", "The name begins with “from-”.", { type: "file" }),
      el("div", { class: "field" }, el("label", { for: "text" }, "Or its text"), el("textarea", { id: "text", rows: 4, spellcheck: "false" })),
      button("Take the file or text", given, "no"))],
    acts: [button("Scan its codes", scanned)],
  };
}

const SAYS = {
  held: () => ["wait", "The answer is held", "This phone hands it in once it is open and connected."],
  awaited: ({ who }) => ["wait", "The answer is handed in", `It waits for one or more of: ${who}.`],
  final: () => ["good", "It is signed", "The first device reports this. If the payment is not broadcast yet, run the command that requested it again."],
  refused: ({ who }) => ["bad", "It was not signed", `${who} did not sign; its screen said why.`],
  "nonces-lost": () => ["bad", "It needs another round trip", "The devices that approved have lost their nonces: by a lock, a restart or sleep. Approve at one that stays on, then make the codes again."],
  ended: () => ["bad", "It has ended", "The request expired or was refused. Look at the history before you pay again."],
  unknown: () => ["bad", "The request is gone", "The first device does not know it any more. Look at the history before you pay again."],
};
const UNFIT = ["bad", "The answer does not fit", "The first device cannot use it for this request: make the codes again."];

// The status of a round trip. A stored answer is submitted in the background.
export async function stands(app, request) {
  const one = await app.phone.act("trip", { request });
  const waits = ["held", "awaited"].includes(one.outcome);
  const trouble = waits && isOnline() && app.chores.every(15_000, `hand-in ${request}`, () => app.phone.act("hand-in", { request }));
  const [kind, title, lead] = one.outcome ? (SAYS[one.outcome]?.(one) ?? UNFIT) : [];
  return { ...one, waits, trouble, kind, title, lead };
}

export async function carried(app, { request }) {
  const one = await stands(app, request);
  if (!one.outcome) return turn(app, "codes", request);
  const isOver = ["final", "ended"].includes(one.outcome);
  return {
    title: one.title,
    back: app.home,
    body: [
      notice(one.kind, one.lead),
      one.trouble && notice("wait", `It is tried again: ${plain(one.trouble)}`),
      card(facts([["Match words", one.match_words], ["Good until", !isOver && moment(one.good_until_ms)]])),
    ],
    acts: isOver ? [forget(app, request, "Done")] : [
      one.waits ? button("Done", app.home) : button("Make the codes again", () => fetched(app, request, one.to)),
      button("Back to the codes", () => turn(app, "codes", request), "quiet"),
    ],
  };
}
carried.live = true;
