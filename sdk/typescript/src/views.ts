// `@millet/client/views`. It is bundled apart from the client, so that only pages with views load it.

import type { Client, Service, View } from "./api.js";
import type { Driver } from "./driver.js";
import { Watches } from "./watches.js";

type Key = string | number | bigint;

/** A view of a grain; without a key, of the user's own. */
export function view<Views, Name extends keyof Views & string>(
  client: Client<unknown>,
  service: Service<unknown, Views>,
  name: Name,
  key?: Key,
): View<Views[Name]>;
/** The view `Interface.method` or `Interface/key.method`. */
export function view<Value = unknown>(client: Client<unknown>, name: string): View<Value>;
export function view(client: Client<unknown>, service: Service<unknown> | string, name?: string, key?: Key) {
  if (typeof service !== "string") service = `${service.name}${key === undefined ? "" : `/${key}`}.${name}`;
  return (client as Driver).watches(Watches).view(client, service);
}
