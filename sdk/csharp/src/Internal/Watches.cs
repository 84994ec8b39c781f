#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>The views that are watched. A watch belongs to a connection, so each new one is asked for all again.</summary>
    internal sealed class Watches
    {
        /// <summary>A watch's id has two bytes.</summary>
        private const int Ids = 1 << 16;

        private readonly Dictionary<string, Watch> byName = new();
        private readonly SortedDictionary<int, Watch> byId = new();
        /// <summary>Those whose subscribers have not heard of their state.</summary>
        private readonly List<Watch> changed = new();
        private readonly Loop loop;
        private MilletException? end;
        private Link? link;
        private int lastId;

        public Watches(Loop loop) => this.loop = loop;

        private enum Part
        {
            Snapshot, Patch, NoValue,
        }

        public void Subscribe(string name, Action<ViewState> subscriber)
        {
            var watch = byName.TryGetValue(name, out var known) ? known : Add(name);
            watch.Subscribers += subscriber;
            Show(watch, watch.State);
        }

        /// <summary>Shows the newest state of each view once, however many packets this poll has read.</summary>
        public void Poll()
        {
            foreach (var watch in changed)
            {
                var state = watch.State;
                (watch.IsChanged, watch.Shown, watch.Draft) = (false, state.Value, new object());
                loop.Raise(watch.Subscribers, subscriber => subscriber(state));
            }
            changed.Clear();
        }

        public void Unsubscribe(string name, Action<ViewState> subscriber)
        {
            var watch = byName[name];
            watch.Subscribers -= subscriber;
            if (watch.Subscribers != null) return;
            byName.Remove(name);
            byId.Remove(watch.Id);
            link?.Ask("millet.unwatch", JsonValue.Object(("id", watch.Id)), _ =>
            {
                // The gateway now has room for a watch that was over its limit.
                var waiting = byId.Values.FirstOrDefault(other => other.State.Error?.Error == "BadArgument");
                if (waiting != null) Restart(waiting);
            });
        }

        /// <summary>The values stay until this link, or a later one, brings new ones.</summary>
        public void Use(Link? active)
        {
            if (active == link) return;
            link = active;
            foreach (var watch in byId.Values) Restart(watch);
        }

        public void Close(MilletException why)
        {
            (link, end) = (null, why);
            foreach (var watch in byId.Values) Show(watch, new(null, error: why));
            // No further poll may follow.
            Poll();
        }

        public void Take(Link from, byte[] body)
        {
            if (from != link || !byId.TryGetValue((body[0] << 8) | body[1], out var watch)) return;
            var (part, old) = ((Part)body[2], watch.State);
            try
            {
                if (part == Part.NoValue) Show(watch, new(null, error: MilletException.From(JsonValue.Parse(body.AsSpan(3)))));
                else if (part == Part.Snapshot) Show(watch, new(Patch.Apply(JsonValue.Null, body, 3, watch.Draft), true));
                else if (part == Part.Patch && old.IsCurrent) Show(watch, new(Patch.Apply(old.Value!, body, 3, watch.Draft), true));
            }
            catch (FormatException error)
            {
                // A part of the patch may have changed the draft.
                Show(watch, new(old.Value == null ? null : watch.Shown, error: ReportUnreadable(watch.Name, error)));
                // After a bad snapshot, the same one would come again and again.
                if (part == Part.Patch) Restart(watch);
            }
        }

        public MilletException ReportUnreadable(string name, Exception cause)
        {
            var error = new MilletException("bad_view", $"{name} cannot be read: {cause.Message}", cause: cause);
            loop.Report(error);
            return error;
        }

        private Watch Add(string name)
        {
            if (byId.Count == Ids) throw new InvalidOperationException("too many views are watched; dispose of some");
            do lastId = (lastId + 1) % Ids;
            while (byId.ContainsKey(lastId));
            var watch = byName[name] = byId[lastId] = new Watch(lastId, name);
            Restart(watch);
            return watch;
        }

        /// <summary>Asks for a snapshot and the patches after it, if there is a link.</summary>
        private void Restart(Watch watch)
        {
            var on = link;
            on?.Ask("millet.watch", JsonValue.Object(("id", watch.Id), ("view", watch.Name)), fail: why =>
            {
                if (on == link && on.End == null) Show(watch, new(watch.State.Value, error: why));
            });
            Show(watch, new(watch.State.Value, error: end));
        }

        private void Show(Watch watch, ViewState state)
        {
            if (!watch.IsChanged) changed.Add(watch);
            (watch.State, watch.IsChanged) = (state, true);
        }

        private sealed class Watch
        {
            public Watch(int id, string name) => (Id, Name) = (id, name);

            public int Id { get; }
            public string Name { get; }
            public ViewState State { get; set; }
            public bool IsChanged { get; set; }
            public JsonValue? Shown { get; set; }
            /// <summary>Marks the parts of the value that the game has not seen.</summary>
            public object Draft { get; set; } = new();
            public Action<ViewState>? Subscribers { get; set; }
        }
    }
}
