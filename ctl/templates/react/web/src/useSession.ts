// The connection to the gateway, and who is logged in.

import { type Client, connect, MilletError, type State } from "@millet/client";
import { useEffect, useState } from "react";
import { type Events, Login } from "./api";

export const GATEWAY: string = import.meta.env.VITE_GATEWAY ?? "ws://127.0.0.1:7403";

export type Me = Client<Events>;

interface Session {
  me?: Me;
  user?: string;
  state: State | "connecting";
}

const read = (me: Me): Session => ({ me, user: me.user, state: me.state });

/** `connect` ends with one of these if no server has been ready for 30 s. Other errors are refusals. */
const NOT_READY = ["disconnected", "deadline", "busy", "crowded", "full"];

/** Waits as long as it takes, because the server's first build needs minutes. */
async function connectWhenReady(signal: AbortSignal): Promise<Me> {
  for (;;) {
    try {
      return await connect<Events>(GATEWAY, { signal });
    } catch (error) {
      if (!(error instanceof MilletError && NOT_READY.includes(error.error))) throw error;
    }
  }
}

/** Connects while the component is mounted. After a reload, the session resumes and `user` is set. */
export function useSession(complain: (error?: Error) => void) {
  const [session, setSession] = useState<Session>({ state: "connecting" });

  useEffect(() => {
    // A signal ends the client and keeps the session. `close` would log the user out.
    const effect = new AbortController();
    function fail(error?: Error) {
      if (effect.signal.aborted) return;
      setSession({ state: "offline" });
      complain(error);
    }
    async function start() {
      const me = await connectWhenReady(effect.signal);
      setSession(read(me));
      me.on("state", (state, why) => {
        if (effect.signal.aborted) return;
        setSession(read(me));
        if (state !== "offline") return;
        // The session has ended for good, as after a reset of the server. A new client can log in again.
        complain(why);
        start().catch(fail);
      });
    }
    start().catch(fail);
    return () => effect.abort();
  }, [complain]);

  async function logIn(me: Me, name: string) {
    await me.grain(Login).enter({ name });
    setSession(read(me));
  }

  return { ...session, logIn };
}
