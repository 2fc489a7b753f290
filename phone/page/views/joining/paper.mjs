// The seed phrase: writing it down, and the check of three words that the worker chooses.
import { button, card, command, el, field, notice, show, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { unlock } from "../../passkey.mjs";
import { PHONE_OPTIONS, isApp } from "../../system.mjs";
import { t } from "../../text.mjs";

const forRole = (app, key) => t(app.state.role === "person" ? `${key}.person` : key);

// The app's key has no copy, so only a wallet that is known to be for tests can do without the phrase. The worker insists too.
const isRequired = (network) => isApp && (!network || network === "mainnet");

// Show a new key's `words` as the `step` of joining on `network`. Call `done` once they are checked or put off.
export function firstPaper(app, { words, secret, step, network }, done) {
  const passed = () => {
    localStorage.paper = app.state.passkey.join();
    return done();
  };
  showWords(app, { secret, step, done: passed, later: !isRequired(network) && passed }, words);
}

// The same for an owner who closed the page at that step.
export async function missedPaper(app, { secret, step, network }, done) {
  const wasPutOff = !app.state.unused || localStorage.paper === app.state.passkey.join();
  if (app.state.paper === "written" || (wasPutOff && !isRequired(network))) return done();
  return firstPaper(app, { words: await wordsOf(app, secret), secret, step, network }, done);
}

const wordsOf = async (app, secret) => (await app.phone.act("words", { secret: secret.slice() })).words;

function showWords(app, flow, words) {
  const again = async () => showWords(app, flow, await wordsOf(app, flow.secret));
  show({
    name: "words",
    step: flow.step,
    title: t("paper.title"),
    lead: forRole(app, "paper.lead"),
    body: [
      notice("warn", t("paper.secret")),
      card(el("ol", { class: "words seed", translate: "no" }, words.map((word) => el("li", {}, word)))),
      !flow.later && el("p", { class: "soft" }, t("paper.required")),
    ],
    acts: [
      button(t("paper.written"), () => showCheck(app, flow, again)),
      flow.later && button(t("paper.later"), flow.step ? () => confirmSkip(app, flow, again) : flow.later, "quiet"),
    ],
  });
}

const confirmSkip = (app, { step, later }, again) => show({
  name: "paper-skip",
  step,
  title: t("paper.skip.title"),
  body: [notice("warn", forRole(app, "paper.risk")), el("p", {}, t("paper.skip.reminder"))],
  acts: [button(t("paper.skip.back"), again), button(t("paper.skip"), later, "no")],
});

// Return the fields of the check, and a function that submits them with the passkey secret from `prove`.
async function question(app) {
  const { positions } = await app.phone.act("paper-positions");
  const answer = async (prove) => {
    const empty = positions.find((number) => !typed(`word-${number}`));
    if (empty) throw new Failure(t("paper.check.empty", { number: empty }), { field: `word-${empty}` });
    const words = positions.map((number) => typed(`word-${number}`));
    const { is_right: isRight, wrong: [number] } = await app.phone.act("check-paper", { typed: words, secret: await prove() });
    if (number) throw new Failure(t("paper.check.wrong", { number }), { field: `word-${number}` });
    if (!isRight) throw new Failure(t("paper.check.some-wrong"));
    await app.known();
  };
  return { answer, form: card(positions.map((number) => field(`word-${number}`, t("paper.check.word", { number }), "", { autocorrect: "off" }))) };
}

async function showCheck(app, { secret, step, done }, again) {
  const { form, answer } = await question(app);
  const check = async () => {
    await answer(() => secret.slice());
    await done();
  };
  show({
    name: "paper-check",
    step,
    title: t("paper.check.title"),
    lead: t("paper.check.lead"),
    body: [form],
    acts: [button(t("paper.check"), check), button(t("paper.again"), again, "quiet")],
  });
}

// The view behind the reminder on the home screen.
export async function paper(app, { isMissing }) {
  await app.known();
  if (app.state.paper === "skipped") return unwritten(app);
  if (isMissing) return missing(app);
  return app.state.paper === "written" ? written(app) : unknown(app);
}

const written = (app) => ({
  title: t("paper.done.title"),
  back: app.back,
  body: [notice("good", t("paper.done")), el("p", {}, t("paper.done.keep"))],
  acts: [button(t("do.done"), app.home), button(t("paper.lost"), () => app.go("paper", { isMissing: true }), "quiet")],
});

function unwritten(app) {
  const begin = async () => {
    const secret = await unlock(app.state.passkey);
    const then = (next) => () => {
      secret.fill(0);
      return next();
    };
    showWords(app, { secret, done: then(app.again), later: then(app.home) }, await wordsOf(app, secret));
  };
  return {
    title: t("paper.skipped.title"),
    back: app.back,
    body: [notice("warn", forRole(app, "paper.risk")), el("p", {}, t("paper.skipped.prepare"))],
    acts: [button(t("paper.show"), begin, "key")],
  };
}

async function unknown(app) {
  const { form, answer } = await question(app);
  const check = async () => {
    await answer(() => unlock(app.state.passkey));
    await app.again();
  };
  return {
    title: t("paper.unknown.title"),
    lead: t("paper.unknown.lead"),
    back: app.back,
    body: [form],
    acts: [button(t("paper.check"), check, "key"), button(t("paper.none"), () => app.go("paper", { isMissing: true }), "quiet")],
  };
}

function missing(app) {
  const { name, role, paper: state } = app.state, isNode = role !== "person";
  const dismiss = async () => {
    await app.phone.act("dismiss-paper");
    await app.known();
    await app.home();
  };
  return {
    title: t("paper.missing.title"),
    lead: t("paper.missing.lead"),
    back: app.back,
    body: [
      notice("warn", forRole(app, "paper.risk")),
      el("p", {}, forRole(app, "paper.missing.replace")),
      command(`assent member replace ${name}${isNode ? " --lost" : ""} ${PHONE_OPTIONS}`, t("join.replace.how")),
      isNode && el("p", { class: "soft" }, t("join.replace.limit")),
    ],
    acts: [button(t("do.done"), app.home), state === "unknown" && button(t("paper.dismiss"), dismiss, "quiet")],
  };
}
