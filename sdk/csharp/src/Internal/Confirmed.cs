#nullable enable
using System;
using System.Collections.Generic;
using System.Threading.Tasks;

namespace Millet.Internal
{
    /// <summary>Fetches confirmed pushes, runs the handlers of one at a time, and acknowledges with the next fetch (E19).</summary>
    internal sealed class Confirmed
    {
        private const string Route = "millet.Outbox.fetch";
        /// <summary>So many fetches in a row may fail, as in a failover, before the game hears of it.</summary>
        private const int QuietFailures = 6;
        /// <summary>So many names fit into a fetch. A further event without a handler holds up the later pushes.</summary>
        private const int MaxSkipped = 128;

        /// <summary>Events without a handler. They stay in the outbox.</summary>
        private readonly HashSet<string> skip = new();
        private readonly Loop loop;
        private readonly Session session;
        private readonly Handlers handlers;
        private List<RawPush> batch = new();
        private Link? link;
        /// <summary>The id of the push whose handlers run.</summary>
        private string? showing;
        /// <summary>Their tasks; null until each has returned one.</summary>
        private List<Task>? runs;
        private bool isDue;
        private bool isFetching;
        private int failures;
        private double retryAt;

        public Confirmed(Loop loop, Session session, Handlers handlers) =>
            (this.loop, this.session, this.handlers) = (loop, session, handlers);

        /// <summary>Begins again on another link. Another device may have handled the rest of the batch meanwhile.</summary>
        public void Use(Link? active)
        {
            link = active?.Welcome["confirmed"].IsTrue == true ? active : null;
            (isDue, isFetching, retryAt) = (true, false, 0);
            batch.Clear();
        }

        public void OnNews() => isDue = true;

        public void OnHandler(string name) => isDue |= skip.Remove(name) || skip.Count == MaxSkipped;

        /// <summary>Acknowledges before a logout. A push whose handler logs out must not come at every login.</summary>
        public void Flush()
        {
            if (showing != null) session.Handled.Add(showing);
            if (session.Handled.Count > 0) link?.Ask(Route, Arguments());
        }

        /// <summary>A handler that still runs may end only because its requests now fail. Its push must come again (C3).</summary>
        public void Close()
        {
            if (!TryFinish()) showing = null;
        }

        public void Poll()
        {
            if (!TryFinish()) return;
            if (batch.Count > 0) loop.PostLocked(ShowBatch);
            else if (link != null && isDue && !isFetching && loop.Now >= retryAt) Fetch(link);
        }

        private JsonValue Arguments() =>
            JsonValue.Object(("handled", JsonValue.List(session.Handled, id => id)), ("skip", JsonValue.List(skip, name => name)));

        private void Fetch(Link on)
        {
            (isDue, isFetching) = (false, true);
            on.Ask(Route, Arguments(), Take, Fail);

            void Take(JsonValue pushes)
            {
                if (on != link) return;
                batch = pushes.AsList(push => new RawPush(push["event"].AsString(), "", push["json"].AsString(), push["id"].AsString()));
                (isFetching, failures) = (false, 0);
                session.Handled.Clear();
            }

            void Fail(MilletException why)
            {
                if (on != link || on.End != null) return;
                (isDue, isFetching) = (true, false);
                if (++failures == QuietFailures) Report("fetch_failed", $"cannot be fetched: {why.Error}");
                retryAt = loop.Now + (Math.Min(100 * Math.Pow(2, failures), 5000) * (1 + loop.Jitter()));
            }
        }

        private void ShowBatch()
        {
            while (TryFinish() && batch.Count > 0)
            {
                var push = batch[0];
                batch.RemoveAt(0);
                (showing, runs) = (push.Id, null);
                runs = handlers.Run(push);
                if (runs.Count > 0) continue;
                if (push.Name == "millet.missed") Report("missed", $"were missed: {push.Json}");
                else Skip(push.Name);
            }
        }

        /// <summary>Notes a push whose handlers have ended. False while they run.</summary>
        private bool TryFinish()
        {
            if (showing == null) return true;
            if (runs == null || !runs.TrueForAll(run => run.IsCompleted)) return false;
            session.Handled.Add(showing);
            (showing, isDue) = (null, true);
            return true;
        }

        private void Skip(string name)
        {
            showing = null;
            Report("no_handler", $"wait for a handler of {name}");
            var isFull = skip.Count == MaxSkipped;
            // A handler that comes in the middle of a batch must not get a later push before an earlier one.
            batch.RemoveAll(later => isFull || later.Name == name);
            if (!isFull) isDue |= skip.Add(name);
        }

        private void Report(string error, string what) => loop.Report(new MilletException(error, $"confirmed pushes {what}"));
    }
}
