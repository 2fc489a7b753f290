// For an approver: the payees in the nodes' rules, as a table.
import { card, el } from "../dom.mjs";
import { t } from "../text.mjs";
import { gaps, payeeListing, removeListed, useLine, waiting } from "../views/rules/node-rules.mjs";
import { visible } from "../words.mjs";
import { table } from "./table.mjs";

const payeeTable = (app, found) => (payees) => table(
  [["long", "desk.entry.address"], ["long", "node-rules.payees.column"]],
  payees.map((payee) => [el("code", {}, visible(payee.to)), [payee.uses.map(useLine), removeListed(app, found, payee)]]));

export const policyPayeesCard = (app, read, query) =>
  card(el("h2", {}, t("node-rules.payees")), gaps(read), read.found ? payeeListing(read.found.payees, query, payeeTable(app, read.found)) : waiting(read.fault));
