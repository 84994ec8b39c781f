#nullable enable

namespace Millet.Internal
{
    using System;

    /// <summary>When a failed request is sent again (docs/requests.md): which failures, the pause, and the budget.</summary>
    internal sealed class Repeats
    {
        /// <summary>A call that a gateway has handed on cannot start after this time.</summary>
        public const int SettledMs = 6250;
        /// <summary>Tries that may have run. A failover causes one or two; more have a cause that stays.</summary>
        private const int UnknownTries = 8;
        /// <summary>A transaction that is aborted so late has run into the gateway's deadline of 5 s.</summary>
        private const int LateMs = 4000;
        /// <summary>The cost of a repeat, in answers.</summary>
        private const int Cost = 10;
        private const int Budget = 64 * Cost;
        /// <summary>The time between repeats while the budget is spent.</summary>
        private const int ProbeMs = 1000;

        private int spent;
        private double lastAt;

        /// <summary>Whether another try may help. <paramref name="doubts"/> counts the tries that may have run.</summary>
        public static bool IsPassing(MilletException failure, int doubts, double tookMs) => (failure.Ran, failure.Error) switch
        {
            (Ran.Unknown, _) => doubts < UnknownTries,
            (_, "Aborted") => tookMs > LateMs,
            (Ran.No, "Unavailable" or "DeadlineExceeded" or "Moved" or "Fenced" or "busy") => true,
            // The game should feel these at once, unless that would leave it with "unknown".
            (Ran.No, "Overloaded" or "ActivateFailed" or "Quarantined" or "rate_limit") => doubts > 0,
            _ => false,
        };

        /// <summary>Whether a request has failed for want of the cluster, and not by its own fault.</summary>
        public static bool IsTransient(MilletException failure) =>
            failure.Error is "Aborted" or "deadline" or "too_many_calls" || IsPassing(failure, doubts: 1, tookMs: 0);

        /// <summary>Doubles from 0.1 s to 1 s, and is shortened at random by half at most.</summary>
        public static double PauseMs(int failures, double jitter) => Math.Min(25 * Math.Pow(2, failures), 500) * (1 + jitter);

        /// <summary>Pays for a repeat, if one may leave now.</summary>
        public bool TryPay(double now)
        {
            if (spent + Cost > Budget && now - lastAt < ProbeMs) return false;
            (spent, lastAt) = (Math.Min(spent + Cost, Budget), now);
            return true;
        }

        /// <summary>An answered repeat pays for two more, so waiting requests soon follow a probe.</summary>
        public void Answered(bool wasRepeat) => spent = Math.Max(0, spent - (wasRepeat ? 2 * Cost : 1));
    }
}
