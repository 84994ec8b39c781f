// The application's handlers. They run in order, and what one throws reaches neither the others nor the connection.

export type Handler = (...args: any[]) => unknown;

interface Entry {
  handler: Handler;
  stream?: string;
  isRemoved?: boolean;
}

/** The handlers of one event at work. */
export interface Runs {
  count: number;
  /** Those that have not ended. */
  open: Set<Entry>;
  /** Never rejects. */
  ended: Promise<unknown>;
}

export class Handlers {
  private readonly all = new Map<string, Set<Entry>>();
  /** What came before the application could register a handler. */
  private held?: (() => void)[] = [];
  private onStart!: () => void;
  /** Resolves when the delivery begins. */
  readonly started = new Promise<void>((resolve) => (this.onStart = resolve));

  constructor(
    private readonly report: (error: unknown) => void,
    private readonly added: (name: string) => void,
    private readonly removed: () => void,
  ) {}

  /** Without a stream, the handler hears all. */
  on(name: string, handler: Handler, stream?: string): () => void {
    const entry: Entry = { handler, stream };
    const entries = this.all.get(name) ?? new Set();
    this.all.set(name, entries.add(entry));
    this.added(name);
    return () => {
      entry.isRemoved = true;
      entries.delete(entry);
      this.removed();
    };
  }

  emit(name: string, args: unknown[], stream?: string): void {
    const run = () => this.run(name, args, stream);
    this.held ? this.held.push(run) : run();
  }

  /** Runs the handlers now. `fail` gets what they throw. */
  run(name: string, args: unknown[], stream?: string, fail = this.report): Runs {
    const entries = [...(this.all.get(name) ?? [])].filter((entry) => (entry.stream ?? stream) === stream);
    const open = new Set(entries);
    const ends = entries.map(async (entry) => {
      try {
        await entry.handler(...args);
      } catch (error) {
        fail(error);
      }
      open.delete(entry);
    });
    return { count: entries.length, open, ended: Promise.all(ends) };
  }

  /** Begins to deliver, after the code that follows `await connect()` has run. */
  start(): void {
    setTimeout(() => {
      for (const run of this.held ?? []) run();
      this.held = undefined;
      this.onStart();
    });
  }
}
