// Numbers and times as text. Numbers of 64 bits arrive as strings; ids and counts are never rounded.

const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
/** @type {[string, number][]} */
const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
  ["ms", 1],
  ["µs", 0.001],
];

/** @param {string | number | bigint} n */
export const count = (n) => BigInt(n).toLocaleString("en");

/** @param {number} [n] */
export const rate = (n = 0) => SHORT.format(Math.round(n * 100) / 100);

/** @param {string | number} [ms] */
export function duration(ms) {
  if (ms === undefined) return "–";
  const [unit, size] = UNITS.find(([, size]) => +ms >= size) ?? ["ms", 1];
  return `${+(+ms / size).toPrecision(size > 1000 && +ms < 100 * size ? 2 : 3)} ${unit}`;
}

/** @param {string} n */
export const megabytes = (n) => (+n ? `${count(Math.round(+n / 2 ** 20))} MiB` : "–");

/** The local time, with the date unless it is today. @param {string | number} ms since 1970; 0 is unknown */
export function time(ms) {
  const date = new Date(+ms);
  if (!+ms) return "–";
  // Swedish has the order of ISO 8601.
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString("sv") : date.toLocaleString("sv");
}

/** `HEALTH_OK` becomes `ok`. @param {string} name */
export const lastWord = (name) => name.replace(/.*_/, "").toLowerCase();

/** Quotes show where a key with spaces ends. @param {Admin.GrainName} [name] */
export const grainText = (name) => `${name?.type}/${/^"|^ | $/.test(name?.key ?? "") ? `"${name?.key}"` : name?.key}`;

/** Puts a program's types before Millet's own. @param {{type: string}} a @param {{type: string}} b */
export const byType = (a, b) =>
  +a.type.startsWith("millet.") - +b.type.startsWith("millet.") || a.type.localeCompare(b.type);
