// Words the errors of the node and the first device, which are written for a terminal.
import { money } from "./amounts.mjs";
import { has, t } from "./text.mjs";
import { firstDevice, plain, visible, withoutCommands } from "./words.mjs";

// An error for the owner. `field` is the id of the input that it is about.
export class Failure extends Error {
  constructor(message, { code = "", field = "", problem = "" } = {}) {
    super(message);
    Object.assign(this, { code, field, problem });
  }
}

// Return the Failure for a reply `{error, code, field, problem, limit_sats}`. A code without a text keeps its English.
// {text} is the whole error: with a clause left out, a payee's words in it could pass for the app's.
export function failure({ error, code = "", field, problem, limit_sats: limit }) {
  const key = [problem && `error.${code}.${problem}`, limit && `error.${code}.limit`, `error.${code}`].find((one) => one && has(one));
  const text = key ? t(key, { limit: limit ? money(limit) : "", first: firstDevice(), text: plain(visible(error ?? "")) }) : withoutCommands(error);
  return new Failure(text || t("error.unknown"), { code, field, problem });
}

// After these errors nobody knows whether an act was carried out.
const LOST = [
  "outcome-unknown", "dashboard-stopped", "worker-stopped", "phone-locked", "storage-fault", "bug", "malformed-reply",
  "control-connection-lost", "control-timeout", "first-device-unreachable", "coordinator-unreachable",
];

// Word an error by the action that failed, if the catalogue has a text for that, and return it. A draft moves no money.
export function failedAt(action, error) {
  const isLost = LOST.includes(error.code) && !action.startsWith("draft");
  const key = `failed.${action.replace("draft-", "")}.${isLost ? "lost" : error.code}`;
  return has(key) ? Object.assign(error, { message: t(key) }) : error;
}

// The action of an act of ACTS.md. Each way to approve may complete a signature.
export const actionOf = (act, { request }) => (act === "hand-in" || request?.yes || request?.do === "lend" ? "approve" : act);
