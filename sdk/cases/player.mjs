// A client of any SDK, and all that it has heard. An SDK's `open(tell)` returns a function that takes orders;
// typescript.mjs shows what each order does.

import { isDeepStrictEqual } from "node:util";
import { token, until } from "../typescript/test/rig.js";

/** Patient, so that a busy machine does not look like a dead network. */
const DEFAULTS = { version: "2.0", patience: 20_000, timeout: 120_000, handlerTimeout: 120_000, hears: ["note", "voice", "gift"] };

export class Player {
  /** `online`, `resuming`, or why it has gone offline. */
  states = [];
  /** `{ stream, body, id }`. A body is a note's text, bytes in base64, or `gap`. */
  events = [];
  rooms = [];
  views = [];
  errors = [];
  /** Each text that was stored for refresh tokens, or null for a removal. */
  stored = [];

  constructor(sdk) {
    this.do = sdk.open((kind, value) => this[kind].push(value));
  }

  async connect(user, urls, options) {
    await this.do("connect", { ...DEFAULTS, urls, token: user && token(user), ...options });
    await until(() => this.states.length);
  }

  /** Calls a grain of the example `edge-node`. Arguments that are text are bytes in base64. */
  call(route, args = {}, options = {}) {
    return this.do("request", { route: `test.${route}`, args, ...options });
  }

  heard(stream = "") {
    return this.events.filter((event) => event.stream === stream).map(({ body }) => body);
  }

  hears(body, stream) {
    return until(() => this.heard(stream).includes(body));
  }

  becomes(state) {
    return until(() => this.states.at(-1) === state);
  }

  view(name) {
    return this.views.findLast((view) => view.name === name) ?? {};
  }

  sees(name, value) {
    return until(() => this.view(name).isCurrent && isDeepStrictEqual(this.view(name).value, value));
  }

  misses(name, error) {
    return until(() => this.view(name).error === error);
  }
}
