// The game's components. The server's types come from `api.ts`, so a changed method is a type error here.

import { useView } from "@millet/client/react";
import { view } from "@millet/client/views";
import { useEffect, useState } from "react";
import { Profile, Race } from "./api";
import { GATEWAY, type Me, useSession } from "./useSession";

export function App({ race }: { race: string }) {
  const [problem, complain] = useState<Error>();
  const { me, user, state, logIn } = useSession(complain);

  function enter(name: string) {
    complain(undefined);
    if (me) logIn(me, name).catch(complain);
  }

  return (
    <>
      <header>
        <h1>
          Tap <span>race</span>
        </h1>
        <p id="state" role="status" className={state}>
          {me ? (user ? `${user} is ${state}` : state) : `${state}; is milletctl dev running?`}
        </p>
      </header>
      <main>
        {me && !user && <LoginForm enter={enter} />}
        {me && user && <Game me={me} race={race} isOnline={state === "online"} complain={complain} />}
        <p id="problem" role="alert">
          {problem?.message}
        </p>
      </main>
      <footer>
        <span>Open a second tab for a rival.</span>
        {import.meta.env.DEV && (
          <a href={consoleAddress()} target="_blank">
            Open the console
          </a>
        )}
      </footer>
    </>
  );
}

function LoginForm({ enter }: { enter: (name: string) => void }) {
  const [name, setName] = useState("");
  return (
    <form
      id="login"
      className="card stage"
      onSubmit={(event) => {
        event.preventDefault();
        enter(name.trim());
      }}
    >
      <h2>Ready to race?</h2>
      <p>The first to reach the goal wins the round.</p>
      <div>
        <input
          aria-label="Your name"
          placeholder="Any name"
          maxLength={24}
          required
          value={name}
          onChange={(event) => setName(event.target.value)}
        />
        <button>Play</button>
      </div>
    </form>
  );
}

interface GameProps {
  me: Me;
  race: string;
  isOnline: boolean;
  complain: (error?: Error) => void;
}

function Game({ me, race, isOnline, complain }: GameProps) {
  const board = useView(view(me, Race, "board", race)).value;
  const wins = useView(view(me, Profile, "wins")).value;

  useEffect(() => {
    if (isOnline) me.grain(Race, race).join().catch(complain);
  }, [me, race, isOnline, complain]);

  function tap() {
    complain(undefined);
    me.grain(Race, race).tap().catch(complain);
  }

  return (
    <div id="game">
      <div className="card stage">
        <button id="tap" onClick={tap}>
          Tap
        </button>
      </div>
      <dl>
        <Figure name="Goal" value={board?.goal} />
        <Figure name="Your wins" value={wins} />
        <Figure name="Last winner" value={board && (board.last_winner ?? "nobody")} />
      </dl>
      <section className="card">
        <h2>This round</h2>
        <div id="board">
          {Object.entries(board?.taps ?? {}).map(([user, taps]) => (
            <p key={user} className={user === me.user ? "own" : undefined}>
              {user}: {taps}
              <progress aria-label={user} max={board?.goal} value={taps} />
            </p>
          ))}
        </div>
      </section>
    </div>
  );
}

function Figure({ name, value }: { name: string; value?: string | number }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd title={name}>{value ?? "–"}</dd>
    </div>
  );
}

/** `milletctl dev` has the console one port below the gateway. */
function consoleAddress() {
  const { hostname, port } = new URL(GATEWAY);
  return `http://${hostname}:${Number(port) - 1}/console/`;
}
