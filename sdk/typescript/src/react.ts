// `@millet/client/react`. It imports only types of the SDK, and nothing else in the package imports React.

import { useCallback, useMemo, useSyncExternalStore } from "react";
import type { Client, State, View, ViewState } from "./api.js";

const BLANK: ViewState<never> = Object.freeze({ isCurrent: false });
const NONE = { read: () => BLANK, subscribe: () => () => {} };

/**
 * Watches a view while the component is mounted: `const { value } = useView(me && view(me, Arena, "field", id))`.
 * Without a view, and in a render on the server, there is no value.
 */
export function useView<Value>(view: View<Value> | null | undefined): ViewState<Value> {
  const { subscribe, read } = useMemo(() => view ?? NONE, [view?.client, view?.name]);
  return useSyncExternalStore<ViewState<Value>>(subscribe, read, NONE.read);
}

/** The client's `user`. The component renders again at a login, also by an open method, and at the session's end. */
export function useUser(client: Client<unknown> | null | undefined): string | undefined {
  const subscribe = useCallback((render: () => void) => client?.on("millet.user", render) ?? NONE.subscribe(), [client]);
  return useSyncExternalStore(subscribe, () => client?.user, () => undefined);
}

/** The client's `state`. Without a client, as while `connect` runs, and in a render on the server, it is `resuming`. */
export function useConnectionState(client: Client<unknown> | null | undefined): State {
  const subscribe = useCallback((render: () => void) => client?.on("state", render) ?? NONE.subscribe(), [client]);
  return useSyncExternalStore<State>(subscribe, () => client?.state ?? "resuming", () => "resuming");
}
