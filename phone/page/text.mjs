// Looks texts up in the catalogue. A translation is a copy of texts/en.mjs and its sections, imported here.
import { locale, texts } from "./texts/en.mjs";

export { locale };

const plurals = new Intl.PluralRules(locale);

export const has = (key) => Object.hasOwn(texts, key);

// Return a text as a list of strings and of the `values` for its placeholders, which may be DOM nodes.
// An entry with plural forms is chosen by `values.count`. A value is never searched for placeholders.
export function rich(key, values = {}) {
  if (!has(key)) throw new Error(`missing text: ${key}`);
  const entry = texts[key];
  const text = typeof entry === "string" ? entry : (entry[plurals.select(values.count)] ?? entry.other);
  return text.split(/\{(\w+)\}/).map((part, at) => {
    if (at % 2 && values[part] === undefined) throw new Error(`missing value: ${key} ${part}`);
    return at % 2 ? values[part] : part;
  });
}

export const t = (key, values) => rich(key, values).join("");
