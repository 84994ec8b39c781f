#nullable enable

namespace Millet
{
    using System;

    /// <summary>A connection to a gateway. No method may block. <c>Dispose</c> closes it at once.</summary>
    public interface ITransport : IDisposable
    {
        /// <summary>Sends a binary message, in order. The first one comes before the connection is open.</summary>
        void Send(byte[] message);

        /// <summary>
        /// The next bytes, in an array that the caller keeps, or null if there are none now. Throws when the connection
        /// has ended and all its bytes were returned.
        /// </summary>
        byte[]? Receive();
    }
}
