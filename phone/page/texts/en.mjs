// The English catalogue. An entry is a text with {placeholders}, or its plural forms by CLDR category.
import channels from "./en/channels.mjs";
import common from "./en/common.mjs";
import desk from "./en/desk.mjs";
import errors from "./en/errors.mjs";
import invoices from "./en/invoices.mjs";
import joining from "./en/joining.mjs";
import payments from "./en/payments.mjs";
import proofs from "./en/proofs.mjs";
import refusals from "./en/refusals.mjs";
import settings from "./en/settings.mjs";
import system from "./en/system.mjs";
import wallet from "./en/wallet.mjs";
import who from "./en/who.mjs";

export const locale = "en-GB";

export const texts = { ...channels, ...common, ...desk, ...errors, ...invoices, ...joining, ...payments, ...proofs, ...refusals, ...settings, ...system, ...wallet, ...who };
