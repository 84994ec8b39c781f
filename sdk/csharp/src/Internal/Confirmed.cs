#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>Fetches confirmed pushes, runs the handlers of one at a time, and acknowledges with the next fetch (E19).</summary>
    internal sealed class Confirmed
    {
        private const string Route = "millet.Outbox.fetch";
        /// <summary>So many fetches in a row may fail, as in a failover, before the game hears of it.</summary>
        private const int QuietFailures = 6;
        /// <summary>So many names fit into a fetch. A further event without a handler holds up the later pushes.</summary>
        private const int MaxSkipped = 128;
        /// <summary>The first and the longest wait before a push is offered again, and the shortest that a handler can ask for.</summary>
        private const double RetryMs = 1000, MaxRetryMs = 60_000, MinRetryMs = 100;
        /// <summary>A fetch brings no more pushes. Beyond this the oldest overdue one is forgotten, so it may come again.</summary>
        private const int MaxOverdue = 128;

        /// <summary>Events without a handler, or whose first push waits for a retry. They stay in the outbox.</summary>
        private readonly HashSet<string> skip = new();
        /// <summary>By event: its next wait, and when the present one ends.</summary>
        private readonly Dictionary<string, (double Ms, double At)> retries = new();
        /// <summary>Pushes that the others wait for no longer. Each stays in the outbox, and is settled when a fetch brings it.</summary>
        private readonly List<Overdue> overdue = new();
        private readonly double handlerTimeoutMs;
        private readonly Loop loop;
        private readonly Session session;
        private readonly Handlers handlers;
        private List<RawPush> batch = new();
        private Link? link;
        /// <summary>The push whose handlers run, and the link that brought it.</summary>
        private (string Id, string Name, Link? Link)? showing;
        /// <summary>Their tasks; null until each has returned one.</summary>
        private List<HandlerRun>? runs;
        private double overdueAt;
        private bool isDue;
        private bool isFetching;
        private int failures;
        private double retryAt;

        public Confirmed(Loop loop, Session session, Handlers handlers, double handlerTimeoutMs) =>
            (this.loop, this.session, this.handlers, this.handlerTimeoutMs) = (loop, session, handlers, handlerTimeoutMs);

        private bool HasEnded => runs?.TrueForAll(run => run.Task.IsCompleted) == true;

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
            if (showing is { } push && !(HasEnded && MustComeAgain(push.Link))) session.Handled.Add(push.Id);
            if (session.Handled.Count > 0) link?.Ask(Route, Arguments());
        }

        /// <summary>A handler that still runs may end only because its requests now fail. Its push must come again (C3).</summary>
        public void Close()
        {
            if (!TryFinish()) showing = null;
        }

        public void Poll()
        {
            if (!TryFinish() && !TrySetAside()) return;
            EndWait();
            foreach (var push in overdue)
            {
                if (!push.HasEnded && push.Runs.TrueForAll(run => run.TryEnd())) push.HasEnded = isDue = true;
            }
            if (batch.Count > 0) loop.PostLocked(ShowBatch);
            else if (link != null && isDue && !isFetching && loop.Now >= retryAt) Fetch(link);
        }

        /// <summary>The exception, or one inside it, for which a push must come again.</summary>
        private static Exception? RetryCause(Exception? error) => error switch
        {
            null or RetryLaterException => error,
            MilletException failure when Repeats.IsTransient(failure) => error,
            AggregateException all => all.InnerExceptions.Select(RetryCause).FirstOrDefault(cause => cause != null),
            _ => RetryCause(error.InnerException),
        };

        private Exception? RetryCause() => runs!.Select(run => RetryCause(run.Task.Exception)).FirstOrDefault(cause => cause != null);

        /// <summary>Whatever a handler has thrown, the end of its connection may have caused it (C3).</summary>
        private bool MustComeAgain(Link? from) =>
            !runs!.TrueForAll(run => run.Task.IsCompletedSuccessfully) && (from != link || RetryCause() != null);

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
                if (overdue.Find(other => other.Push.Id == push.Id) is { } earlier)
                {
                    // Its dialog may still be open, so it is not shown again.
                    if (earlier.HasEnded && overdue.Remove(earlier)) (showing, runs) = (earlier.Push, earlier.Runs);
                    continue;
                }
                (showing, runs, overdueAt) = ((push.Id!, push.Name, link), null, loop.Now + handlerTimeoutMs);
                runs = handlers.Run(push);
                if (runs.Count > 0) continue;
                if (push.Name == "millet.missed")
                {
                    Report("missed", $"were missed: {push.Json}");
                    continue;
                }
                Report("no_handler", $"wait for a handler of {push.Name}");
                showing = null;
                Skip(push.Name);
            }
        }

        /// <summary>Notes a push whose handlers have ended. False while they run.</summary>
        private bool TryFinish()
        {
            if (showing is not { } push) return true;
            if (!HasEnded) return false;
            showing = null;
            if (MustComeAgain(push.Link))
            {
                // Another link fetches it at once.
                if (push.Link == link) Postpone(push.Name);
                else batch.Clear();
                isDue |= push.Link != link;
                return true;
            }
            session.Handled.Add(push.Id);
            retries.Remove(push.Name);
            isDue = true;
            return true;
        }

        /// <summary>Lets the other pushes go on, if the present one's handlers are overdue.</summary>
        private bool TrySetAside()
        {
            if (showing is not { } push || runs == null || loop.Now < overdueAt) return false;
            Report("stuck_handler", $"go on without a handler of {push.Name} that has not ended");
            if (overdue.Count == MaxOverdue) overdue.RemoveAt(0);
            overdue.Add(new Overdue(push, runs));
            (showing, isDue) = (null, true);
            return true;
        }

        private void Postpone(string name)
        {
            var ms = retries.TryGetValue(name, out var last) ? last.Ms : RetryMs;
            var wait = RetryCause() switch
            {
                RetryLaterException { RetryAfter: { } asked } => Loop.Limit(asked),
                MilletException { RetryAfter: { TotalMilliseconds: > 0 and var asked } } => asked,
                _ => ms * (1 - (loop.Jitter() / 2)),
            };
            retries[name] = (Math.Min(2 * ms, MaxRetryMs), loop.Now + Math.Max(wait, MinRetryMs));
            Skip(name);
        }

        /// <summary>Ends one wait that is over. The next poll ends the next.</summary>
        private void EndWait()
        {
            foreach (var (name, (ms, at)) in retries)
            {
                if (loop.Now < at) continue;
                retries[name] = (ms, double.PositiveInfinity);
                OnHandler(name);
                return;
            }
        }

        private void Skip(string name)
        {
            var isFull = skip.Count == MaxSkipped;
            // A handler that comes in the middle of a batch must not get a later push before an earlier one.
            batch.RemoveAll(later => isFull || later.Name == name);
            if (!isFull) isDue |= skip.Add(name);
        }

        private void Report(string error, string what) => loop.Report(new MilletException(error, $"confirmed pushes {what}"));

        private sealed class Overdue
        {
            public Overdue((string Id, string Name, Link? Link) push, List<HandlerRun> runs) => (Push, Runs) = (push, runs);

            public (string Id, string Name, Link? Link) Push { get; }
            public List<HandlerRun> Runs { get; }
            public bool HasEnded { get; set; }
        }
    }
}
