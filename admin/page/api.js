// Calls the admin service of the node that served this page. The token stays in this tab, and travels only in a header.

const TOKEN = "millet-token";
const HEADERS = { "content-type": "application/json", "millet-console": "1" };
const TIMEOUT_MS = 20_000;
/** Panels that ask for the status within this time share one request. */
const STATUS_MS = 2000;

/** @typedef {{name: string, title: string, files: string[]}} ProgramPage */

export const session = {
  /** The program's own pages that the caller may use; undefined until it is signed in. @type {ProgramPage[] | undefined} */
  pages: undefined,
  /** Undefined for the role support, which may not ask the admin service. @type {Admin.GetCallerResponse | undefined} */
  caller: undefined,
  /** Called when the node wants a token, or another one. @type {(why: string) => void} */
  onSignedOut: () => {},
  token: () => sessionStorage.getItem(TOKEN) ?? "",
  /** @param {string} token */
  setToken: (token) => (token ? sessionStorage.setItem(TOKEN, token) : sessionStorage.removeItem(TOKEN)),
  mayOperate: () => /OPERATE|DESTROY/.test(session.caller?.permission ?? ""),
};

/**
 * @template {keyof Admin.Methods} Method
 * @param {Method} method
 * @param {Sparse<Admin.Methods[Method][0]>} request
 * @param {Record<string, string>} [metadata]
 * @returns {Promise<Admin.Methods[Method][1]>}
 */
export const ask = (method, request, metadata) => post(method, request, metadata);

/**
 * The caller's token, and the pages for it. Under `milletctl dev`, also the address of the test player.
 * @returns {Promise<{name: string, role: string, pages: ProgramPage[], player?: string}>}
 */
export const listPages = () => post("pages", {});

/**
 * Calls a method that a program's page has named. An integer beyond 2^53 arrives as a string.
 * @param {string} type @param {string} key @param {string} method @param {object} args
 * @param {string} [id] from `newId`; a `#[once]` method runs once for it
 */
export const call = (type, key, method, args, id) =>
  post(`pages/${type}/${encodeURIComponent(key)}/${method}`, args, id ? { "millet-request-id": id } : {}, exactly);

/** @param {string} json */
const exactly = (json) =>
  JSON.parse(
    json.replace(/"(?:[^"\\]|\\.)*"|[-\d][-+.\deE]*/g, (token) =>
      /^-?\d+$/.test(token) && !Number.isSafeInteger(+token) ? `"${token}"` : token,
    ),
  );

/** @param {string} method @param {unknown} request @param {Record<string, string>} [metadata] */
async function post(method, request, metadata, parse = JSON.parse) {
  const token = session.token();
  const response = await fetch(`api/${method}`, {
    method: "POST",
    headers: { ...HEADERS, ...metadata, ...(token && { authorization: `Bearer ${token}` }) },
    body: JSON.stringify(request),
    redirect: "error",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => undefined);
  const answer = await response
    ?.text()
    .then(parse)
    .catch(() => undefined);
  if (!response || answer === undefined)
    throw new NoAnswer("The node does not answer. Check the connection, or open another node.");
  if (response.ok) return answer;
  const needsToken = response.status === 401 || (response.status === 403 && method === "GetCaller" && token);
  if (needsToken && token === session.token()) session.onSignedOut(token && answer.message);
  const message = answer.error?.message || answer.message || `${method} has failed with status ${response.status}.`;
  throw new CallError(message, answer.kind === "App", answer.ran === "yes");
}

/** The node has answered with an error. */
export class CallError extends Error {
  /** @param {string} message @param {boolean} isRefusal @param {boolean} [hasRun] */
  constructor(message, isRefusal, hasRun = false) {
    super(message);
    /** Whether a grain's method has run to its end. */
    this.hasRun = hasRun;
    /** Whether it is a grain method's own error, which a `#[once]` method keeps as its answer. */
    this.isRefusal = isRefusal;
  }
}

/** The request may have reached the node. */
export class NoAnswer extends Error {}

/** @type {Promise<Admin.GetStatusResponse> | undefined} */
let recentStatus;

export function status() {
  return (recentStatus ??= ask("GetStatus", {}).finally(() => setTimeout(forgetStatus, STATUS_MS)));
}

export function forgetStatus() {
  recentStatus = undefined;
}

/** For an operation or a call. */
export const newId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(32)), (n) => (n % 16).toString(16)).join("");
