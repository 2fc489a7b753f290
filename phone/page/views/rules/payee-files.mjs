// Only the digest of a payee file is announced, so whoever consents to its use must choose the file itself.
import { button, card, el, field } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { names, quoted } from "../../words.mjs";
import { MAX_FILE_BYTES, inBase64 } from "../files.mjs";

// The files that were accepted for one change, and the reply of `review-files`.
let chosen = {};

export const reviewedFiles = (id) => (chosen.id === id ? chosen.reply : undefined);

async function read(app, id) {
  const input = document.getElementById("file"), added = [...input.files];
  try {
    if (!added.length) throw new Error(t("places.file.none"));
    const kept = chosen.id === id ? chosen.files : [];
    if ([...kept, ...added].reduce((sum, file) => sum + file.size, 0) > MAX_FILE_BYTES) throw new Error(t("places.file.too-large"));
    const files = [...kept, ...await Promise.all(added.map(async (file) => ({ name: file.name, size: file.size, data: await inBase64(file) })))];
    chosen = { id, files, reply: await app.ask({ do: "review-files", id, files }) };
  } catch (error) {
    throw new Failure(error.message, { field: "file" });
  } finally {
    input.value = ""; // a browser does not read a file again that was corrected meanwhile
  }
  await app.again();
}

export const fileChooser = (app, { id, node }, needed) => card(
  el("p", {}, t("places.file", { count: needed.length, file: names(needed.map(({ name }) => quoted(name))), name: quoted(node) })),
  field("file", t("places.file.label"), t("places.file.hint"), { type: "file", multiple: true }),
  button(t("places.file.read"), () => read(app, id)));
