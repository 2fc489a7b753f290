// The everyday views, by name. The phone and the dashboard share them.
import { home } from "./home.mjs";
import { money } from "./money.mjs";
import { outcome } from "./outcome.mjs";
import { pay, review } from "./pay.mjs";
import { payment } from "./payment.mjs";
import { cancel, progress } from "./progress.mjs";
import { receive } from "./receive.mjs";

export const WALLET_VIEWS = { cancel, home, money, outcome, pay, payment, progress, receive, review };
