// Translates the texts of the self-service page. The key of a text is its English form. The console loads no catalog, and stays English.

const PLACEHOLDER = /\{\{\s*(\w+)\s*\}\}/;
const ERROR = "error: "; // starts the key of an error that the server sends

let texts = {};
let pageLocale; // for dates and numbers; undefined is the browser's

export const locale = () => pageLocale;

// The browser knows the region, which decides how dates are written.
export function useCatalog(language, catalog) {
  texts = catalog;
  pageLocale = navigator.languages.find((tag) => tag.toLowerCase().split("-")[0] === language);
  try {
    pageLocale ??= Intl.getCanonicalLocales(language)[0];
  } catch {
    pageLocale = undefined;
  }
  document.documentElement.lang = language;
}

const fill = (text, values) => text.split(PLACEHOLDER).map((piece, index) => (index % 2 === 0 ? piece : values[piece]));

// Returns the children of an element, so that a value can be a node.
export const tNodes = (english, values) => fill(texts[english] ?? english, values);

export const t = (english, values = {}) => tNodes(english, values).join("");

// A catalog has further plural forms under the key of OTHER with a suffix, such as "_few".
export function tCount(count, one, other) {
  const category = new Intl.PluralRules(pageLocale ?? "en").select(count);
  return fill(texts[`${other}_${category}`] ?? texts[category === "one" ? one : other] ?? (count === 1 ? one : other), { count }).join("");
}

// Returns the translation of an error from the server, or else the error as it is.
export function tError(text) {
  for (const key of Object.keys(texts).filter((one) => one.startsWith(ERROR))) {
    const pattern = key.slice(ERROR.length).split(PLACEHOLDER)
      .map((piece, index) => (index % 2 === 0 ? piece.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&") : `(?<${piece}>.*)`));
    const match = text.match(new RegExp(`^${pattern.join("")}$`, "s"));
    if (match) return t(key, match.groups);
  }
  return text;
}
