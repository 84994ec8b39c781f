#nullable enable

namespace Millet
{
    using System;

    /// <summary>Thrown by the handler of a confirmed push: the push stays in the outbox, and is offered again.</summary>
    public sealed class RetryLaterException : Exception
    {
        /// <summary>Without a time, the wait doubles from 1 s to 1 min.</summary>
        public RetryLaterException(TimeSpan? retryAfter = null) : base("only a confirmed push comes again") => RetryAfter = retryAfter;

        /// <summary>The wait that the handler has asked for.</summary>
        public TimeSpan? RetryAfter { get; }
    }
}
