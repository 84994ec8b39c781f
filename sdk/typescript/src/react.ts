// `@millet/client/react`. It imports only types of the SDK, and nothing else in the package imports React.

import { useMemo, useSyncExternalStore } from "react";
import type { View, ViewState } from "./api.js";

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
