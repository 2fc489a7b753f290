// A CSV file that the owner has chosen in the field `file`. Python reads it.
import { Failure } from "../errors.mjs";
import { t } from "../text.mjs";

export const MAX_FILE_BYTES = 1024 * 1024;

export const inBase64 = (file) => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.onload = () => resolve(reader.result.split(";base64,")[1] ?? "");
  reader.onerror = () => reject(new Failure(t("error.file-unread"), { field: "file" }));
  reader.readAsDataURL(file);
});
