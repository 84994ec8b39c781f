#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Threading.Tasks;

    /// <summary>One call of a handler.</summary>
    internal sealed class HandlerRun
    {
        private readonly Func<bool> isRemoved;

        public HandlerRun(Task task, Func<bool> isRemoved) => (Task, this.isRemoved) = (task, isRemoved);

        public Task Task { get; private set; }

        /// <summary>For an overdue call: if its handler is removed, it counts as having asked for a retry.</summary>
        public bool TryEnd()
        {
            if (!Task.IsCompleted && isRemoved()) Task = Task.FromException(new RetryLaterException());
            return Task.IsCompleted;
        }
    }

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

        /// <summary>Runs the handlers, from a locked callback. Returns the call of each that took the event.</summary>
        public List<HandlerRun> Run(RawPush push)
        {
            var runs = new List<HandlerRun>();
            foreach (var entry in entries.FindAll(entry => entry.Hears(push.Name, push.Stream)))
            {
                Task? task = null;
                try
                {
                    if (entry.Handler is { } handler) loop.Unlocked(() => task = handler(push));
                }
                catch (Exception error)
                {
                    task = Task.FromException(error);
                }
                if (task != null) runs.Add(new HandlerRun(task, () => entry.Handler == null));
            }
            foreach (var run in runs) loop.Observe(run.Task, isConfirmed: push.Id != null);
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
                    owner.loop.Owners.Remove(this);
                    Handler = null;
                }
            }
        }
    }
}
