#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Threading.Tasks;

    /// <summary>The game's handlers of events. What one throws reaches neither the others nor the connection.</summary>
    internal sealed class Handlers
    {
        private readonly List<Entry> entries = new();
        private readonly Loop loop;

        public Handlers(Loop loop) => this.loop = loop;

        /// <summary>Without a stream, the handler hears all. It returns null if it cannot read the event.</summary>
        public IDisposable Add(string name, string? stream, Func<RawPush, Task?> handler)
        {
            entries.Add(new Entry(this, name, stream, handler));
            return entries[^1];
        }

        /// <summary>Runs the handlers, from a locked callback. Returns the task of each that took the event.</summary>
        public List<Task> Run(RawPush push)
        {
            var runs = new List<Task>();
            foreach (var entry in entries.FindAll(entry => entry.Hears(push.Name, push.Stream)))
            {
                try
                {
                    Task? run = null;
                    if (entry.Handler is { } handler) loop.Unlocked(() => run = handler(push));
                    if (run != null) runs.Add(run);
                }
                catch (Exception error)
                {
                    runs.Add(Task.FromException(error));
                }
            }
            foreach (var run in runs) loop.Observe(run, isConfirmed: push.Id != null);
            return runs;
        }

        private sealed class Entry : IDisposable
        {
            private readonly Handlers owner;
            private readonly string name;
            private readonly string? stream;

            public Entry(Handlers owner, string name, string? stream, Func<RawPush, Task?> handler) =>
                (this.owner, this.name, this.stream, Handler) = (owner, name, stream, handler);

            public Func<RawPush, Task?>? Handler { get; private set; }

            public bool Hears(string pushName, string from) => name == pushName && (stream ?? from) == from;

            public void Dispose()
            {
                lock (owner.loop.Gate)
                {
                    owner.entries.Remove(this);
                    Handler = null;
                }
            }
        }
    }
}
