#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Threading.Tasks;

    /// <summary>The user's token: asks the game for one, one question at a time, and renews it on the living connection.</summary>
    internal sealed class Tokens
    {
        /// <summary>The shortest time between two renewals.</summary>
        private const int RenewMs = 1000;

        private readonly ClientOptions options;
        private readonly Loop loop;
        private Task<string>? fetch;
        private double fetchDeadline;
        /// <summary>Set while a fetch is under way.</summary>
        private Action? afterFetch;
        private double expiresAt = double.PositiveInfinity;
        private double renewAt = double.PositiveInfinity;
        private bool isRenewing;
        /// <summary>The last token that was refused for a kick.</summary>
        private string? revoked;

        public Tokens(ClientOptions options, Loop loop) => (this.options, this.loop) = (options, loop);

        /// <summary>The last token, unless it was refused.</summary>
        public string? Current { get; set; }

        /// <summary>Why the last fetch has failed, if so.</summary>
        public MilletException? Failure { get; private set; }

        public bool IsFetching => afterFetch != null;

        /// <summary>Whether a login needs a new token.</summary>
        public bool IsStale => Current == null || loop.Now > expiresAt;

        /// <summary>Asks for a token, unless a question is open.</summary>
        public void Fetch(Action? then = null)
        {
            if (IsFetching) return;
            (afterFetch, fetch, fetchDeadline) = (then ?? (() => { }), null, loop.Now + Loop.Limit(options.Timeout));
            loop.Post(() => fetch = AskAsync());
        }

        /// <summary>The gateway says how long a token lasts, so the device's clock may be wrong.</summary>
        public void Accepted(JsonValue answer)
        {
            var lastsMs = answer["expires_in_ms"].Number ?? double.PositiveInfinity;
            (expiresAt, renewAt) = (loop.Now + lastsMs, loop.Now + Math.Max(RenewMs, 0.75 * lastsMs));
            isRenewing = false;
        }

        /// <summary>Forgets a refused token. Returns whether the source should be asked again, after a wait.</summary>
        public bool Refused(MilletException why, bool wasConnected)
        {
            var mayChange = wasConnected;
            // A token from the second of a kick counts as older than the kick. The issuer's next one will do.
            if (why.Error == "token_revoked") (mayChange, revoked) = (why.RetryAfter.Ticks > 0 && Current != revoked, Current);
            Current = null;
            return mayChange && options.TokenSource != null;
        }

        public void Poll(Link? active)
        {
            if (afterFetch is { } then)
            {
                if (fetch == null || (!fetch.IsCompleted && loop.Now < fetchDeadline)) return;
                afterFetch = null;
                Failure = Take(fetch);
                then();
            }
            else if (active != null && options.TokenSource != null && !isRenewing && loop.Now >= renewAt)
            {
                Renew(active);
            }
        }

        /// <summary>The source's own task. An await would go on in the thread pool, which WebGL does not have.</summary>
        private Task<string> AskAsync()
        {
            try
            {
                return options.TokenSource == null ? Task.FromResult(options.Token!) : options.TokenSource() ?? Task.FromResult("");
            }
            catch (Exception error)
            {
                return Task.FromException<string>(error);
            }
        }

        private MilletException? Take(Task<string> task)
        {
            if (task.Status == TaskStatus.RanToCompletion && !string.IsNullOrEmpty(task.Result))
            {
                (Current, expiresAt) = (task.Result, double.PositiveInfinity);
                return null;
            }
            var cause = task.Exception?.InnerException;
            var why = cause?.Message ?? (task.IsCompleted ? "the source gave none" : "no result within the timeout");
            return new MilletException("no_token", $"cannot get a token: {why}", cause: cause);
        }

        private void Renew(Link link)
        {
            var before = (Current, expiresAt);
            isRenewing = true;
            Fetch(() =>
            {
                if ((Failure ?? link.End) is { } why) Fail(why);
                else link.Ask("millet.renew", JsonValue.Object(("token", Current)), Accepted, Fail);
            });

            void Fail(MilletException why)
            {
                isRenewing = false;
                if (link.End != null) return;
                (Current, expiresAt) = before;
                renewAt = loop.Now + Math.Max(RenewMs, (expiresAt - loop.Now) / 4);
                loop.Report(why);
            }
        }
    }
}
