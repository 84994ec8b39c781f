// What a player may call and watch, by the program's manifest; and the text of routes and arguments.

/**
 * The methods with one of these attributes, by `Interface.method`. Those of the first attribute come first.
 * @param {Game} game @param {string[]} marks @returns {Map<string, {arguments?: Fields}>}
 */
export function methods({ manifest }, marks) {
  const all = Object.entries(manifest?.types ?? {}).flatMap(([type, { methods }]) =>
    Object.entries(methods).map(([name, method]) => /** @type {const} */ ([`${type}.${name}`, method])),
  );
  return new Map(marks.flatMap((mark) => all.filter(([, method]) => method.open_to?.includes(mark))));
}

/** Without a key, a route names the player's own grain. @param {string} method @param {string} key */
export function route(method, key) {
  const dot = method.lastIndexOf(".");
  return key ? `${method.slice(0, dot)}/${key}${method.slice(dot)}` : method;
}

/** Arguments to begin with. @param {Fields} fields @returns {object} */
export const examples = (fields = {}) =>
  Object.fromEntries(Object.entries(fields).map(([name, { shape }]) => [name, example(shape)]));

/** @param {Shape} shape @returns {unknown} */
function example(shape) {
  if (typeof shape === "string") return /^[uif]\d+$/.test(shape) ? 0 : ({ text: "", bool: false }[shape] ?? null);
  if (shape.struct) return examples(shape.struct.fields);
  return shape.tuple?.map(example) ?? (shape.list ? [] : shape.map ? {} : null);
}

/** Throws an error that says what to correct. @param {string} text @returns {object} */
export function parseArguments(text) {
  const args = JSON.parse(text.trim() || "{}", (name, value) => {
    if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
    throw new Error(`The number in "${name}" would be rounded. Write it in quotes.`);
  });
  if (args?.constructor !== Object) throw new Error('Write the arguments as an object, such as {"name": "ada"}.');
  return args;
}
