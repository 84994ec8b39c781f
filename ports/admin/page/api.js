// Calls the admin service of the node that served this page. The token stays in this tab, and travels only in a header.

const TOKEN = "millet-token";
const HEADERS = { "content-type": "application/json", "millet-console": "1" };
const TIMEOUT_MS = 20_000;
/** Panels that ask for the status within this time share one request. */
const STATUS_MS = 2000;

export const session = {
  /** @type {Admin.GetCallerResponse | undefined} */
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
export async function ask(method, request, metadata) {
  const token = session.token();
  const response = await fetch(`api/${method}`, {
    method: "POST",
    headers: { ...HEADERS, ...metadata, ...(token && { authorization: `Bearer ${token}` }) },
    body: JSON.stringify(request),
    redirect: "error",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => undefined);
  const answer = await response?.json().catch(() => undefined);
  if (!response || !answer) throw new NoAnswer("The node does not answer. Check the connection, or open another node.");
  if (response.ok) return answer;
  const needsToken = response.status === 401 || (response.status === 403 && method === "GetCaller" && token);
  if (needsToken && token === session.token()) session.onSignedOut(token && answer.message);
  throw new Error(answer.message || `${method} has failed with status ${response.status}.`);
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
