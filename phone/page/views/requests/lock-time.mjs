// How far ahead a request's lock time is. A device without a chain backend has the height only from the first device.
import { el } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { firstDevice, grouped, remaining } from "../../words.mjs";

// The first device's word counts only if this device has compared the lock with its own clock, and cannot tell (null).
export async function withReportedHeight(app, one) {
  if (one?.lock_blocks_ahead !== null) return one;
  const holdings = (fresh) => app.phone.act("holdings", { wallet: one.wallet, fresh });
  const { height } = await holdings(false), ahead = Math.max(0, one.locked.height - (height ?? 0));
  if (ahead > 0) app.chores.every(15_000, `height ${one.id}`, () => holdings(true));
  if (!height) return one;
  const isKept = (_, at) => ahead > 0 || one.warning_kinds?.[at] !== "height";
  return { ...one, warnings: one.warnings.filter(isKept), warning_kinds: one.warning_kinds?.filter(isKept), lock_blocks_ahead: ahead, isHeightReported: true };
}

export function lockWarning({ locked, lock_blocks_ahead: ahead }) {
  if (!locked?.height || ahead === 0) return false;
  const height = grouped(locked.height);
  return ahead ? t("spend.warn.blocks-ahead", { height, length: remaining(ahead * 600_000) }) : t("spend.warn.until-block", { height });
}

// The block stays on the screen, with whose word it is that it has been reached.
export const lockNote = ({ locked, lock_blocks_ahead: ahead, isHeightReported }) => ahead === 0 &&
  el("small", {}, t(isHeightReported ? "spend.lock.reported" : "spend.lock.reached", { height: grouped(locked.height), first: firstDevice() }));
