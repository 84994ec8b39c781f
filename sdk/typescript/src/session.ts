// What a resume needs: the user, the secrets and a position in each stream. A copy is kept in the storage.

import type { Storage } from "./api.js";
import type { Repeatable } from "./repeats.js";

/** As many as a resume may show. */
const SECRETS = 16;

type Position = [id: string, offset: number];

/** The session's rooms. Older gateways tell no version. */
export interface Rooms {
  rooms: string[];
  rooms_version?: number;
}

/** The answer to a login. */
export interface Welcome extends Rooms {
  user: string;
  session: number;
  grace_ms?: number | null;
  positions: Record<string, Position>;
  /** Older gateways tell none, and take no request id. */
  repeatable?: Repeatable;
  /** The gateway offers confirmed pushes. */
  confirmed?: boolean;
  expires_in_ms?: number | null;
}

export class Session {
  user?: string;
  number?: number;
  rooms: readonly string[] = [];
  /** How long the session outlives its connection; the cluster's default until a gateway tells. */
  graceMs = 30_000;
  /** Confirmed pushes whose acknowledgement has no answer yet. They count for the user's next session too. */
  handled: { user?: string; ids: string[] } = { ids: [] };
  private version?: number;
  private secrets: string[] = [];
  private positions = new Map<string, Position>();
  private isUnsaved = false;

  constructor(
    private storage: Storage | null,
    private readonly key: string,
    private readonly report: (error: unknown) => void,
  ) {}

  /** Goes on with the stored session, if there is one. */
  restore(): void {
    Object.assign(this, this.load());
  }

  /** Leaves the stored copy, up to date, to another client. */
  release(): void {
    if (this.isUnsaved) this.store();
    this.storage = null;
  }

  /** The argument `resume` for the connection with this secret, which counts from now on: the answer may get lost. */
  resume(secret: string): object | undefined {
    if (!this.user) return;
    const positions = Object.create(null); // A room may be called `__proto__`.
    this.positions.forEach((position, stream) => (positions[stream] = position));
    const secrets = [...this.secrets];
    if (this.secrets.push(secret) > SECRETS) this.secrets.splice(1, 1);
    this.save();
    return { user: this.user, secrets, positions, rooms_version: this.version };
  }

  welcome(welcome: Welcome, secret: string): void {
    this.user = welcome.user;
    if (this.handled.user !== this.user) this.handled = { user: this.user, ids: [] };
    this.number = welcome.session;
    this.secrets = [secret];
    this.positions = new Map([...Object.entries(welcome.positions), ...this.positions]);
    this.graceMs = welcome.grace_ms ?? this.graceMs;
    this.setRooms(welcome);
  }

  setRooms({ rooms, rooms_version }: Rooms): void {
    this.rooms = rooms;
    this.version = rooms_version;
    const streams = new Set(["", ...rooms]);
    for (const stream of this.positions.keys()) if (!streams.has(stream)) this.positions.delete(stream);
    this.save();
  }

  setPosition(stream: string, position: Position): void {
    this.positions.set(stream, position);
    this.save();
  }

  setHandled(ids: string[]): void {
    this.handled.ids = ids;
    this.save();
  }

  advance(stream: string): void {
    const position = this.positions.get(stream);
    if (position) this.setPosition(stream, [position[0], position[1] + 1]);
  }

  /** Returns the streams that the session had. */
  forget(): string[] {
    const streams = new Set(["", ...this.rooms, ...this.positions.keys()]);
    // The storage may belong to a newer client by now.
    if (this.user && this.load()?.secrets[0] === this.secrets[0]) this.write((to) => to.removeItem(this.key));
    this.user = this.number = undefined;
    this.rooms = [];
    this.positions.clear();
    return [...streams];
  }

  /** For a page that the Back button has brought back: the tab's next page may have resumed meanwhile. */
  reloadSecrets(): void {
    const stored = this.load();
    if (stored && stored.user === this.user && stored.number === this.number) this.secrets = stored.secrets;
  }

  private load() {
    try {
      const text = this.storage?.getItem(this.key);
      if (!text) return;
      const { user, number, version, secrets, positions, handled = { ids: [] } } = JSON.parse(text);
      return { user, number, version, handled, secrets: [...secrets], positions: new Map(positions) };
    } catch (error) {
      this.report(error);
    }
  }

  /** Once for all packets of a WebSocket message. */
  private async save(): Promise<void> {
    if (this.isUnsaved || !this.storage) return;
    this.isUnsaved = true;
    await undefined;
    this.store();
  }

  private store(): void {
    this.isUnsaved = false;
    const { user, number, version, secrets, handled } = this;
    const text = () => JSON.stringify({ user, number, version, secrets, handled, positions: [...this.positions] });
    if (user) this.write((to) => to.setItem(this.key, text()));
  }

  private write(change: (storage: Storage) => void): void {
    try {
      if (this.storage) change(this.storage);
    } catch (error) {
      this.storage = null;
      this.report(error);
    }
  }
}
