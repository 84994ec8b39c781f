#nullable enable

namespace Millet
{
    using System;
    using System.Threading.Tasks;
    using Millet.Internal;

    /// <summary>Settings of a <see cref="MilletClient"/>.</summary>
    public sealed class ClientOptions
    {
        internal static readonly Action<Exception> StandardError = error => Console.Error.WriteLine(error);

        /// <summary>The user's token. Without one, and without a source of tokens, log in by an open method.</summary>
        public string? Token { get; set; }

        /// <summary>Gets a token, in place of <see cref="Token"/>. It is asked again before the token expires.</summary>
        public Func<Task<string>>? TokenSource { get; set; }

        /// <summary>Logs in with the kit's refresh tokens when there is neither a session to resume nor a token.</summary>
        public RefreshTokens? Relogin { get; set; }

        /// <summary>The game's version. A gateway that wants a later one ends the client with <c>old_client</c>.</summary>
        public string? Version { get; set; }

        /// <summary>A result of <see cref="MilletClient.SaveSession"/>, to resume. If it is stale, it is ignored.</summary>
        public string? SavedSession { get; set; }

        /// <summary>The limit for connecting, for a request, and for the source of tokens. Default: 30 s.</summary>
        public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(30);

        /// <summary>When an answer is overdue and a ping is sent, which gets twice as long. Default: 2 s.</summary>
        public TimeSpan Patience { get; set; } = TimeSpan.FromSeconds(2);

        /// <summary>How long other confirmed pushes wait for the handlers of one. Default: 30 s.</summary>
        public TimeSpan HandlerTimeout { get; set; } = TimeSpan.FromSeconds(30);

        /// <summary>Whether requests to <c>once</c> and <c>idempotent</c> methods are repeated. Default: true.</summary>
        public bool Repeat { get; set; } = true;

        /// <summary>Lets gateways compress what they send.</summary>
        public bool Compression { get; set; }

        /// <summary>Gets failures that no task can report, such as those of handlers. Default: standard error.</summary>
        public Action<Exception> OnError { get; set; } = StandardError;

        /// <summary>Begins a connection. Default: .NET's <c>ClientWebSocket</c>, or the browser's WebSocket in Unity's WebGL.</summary>
        public Func<Uri, ITransport> Transport { get; set; } = Dial;

        /// <summary>Whether this is an object that the engine has destroyed.</summary>
        internal Func<object, bool>? IsDestroyed { get; set; }

        internal ClientOptions Copy() => (ClientOptions)MemberwiseClone();

        private static ITransport Dial(Uri url)
        {
            if (url.Scheme is not ("ws" or "wss")) throw new ArgumentException("an address begins with ws:// or wss://");
#if UNITY_WEBGL && !UNITY_EDITOR
            return new WebGLTransport(url);
#else
            return new WebSocketTransport(url);
#endif
        }
    }

    /// <summary>Settings of a request.</summary>
    public sealed class CallOptions
    {
        /// <summary>When it fails, the wait for a connection included. Default: the client's.</summary>
        public TimeSpan? Timeout { get; set; }

        /// <summary>Overrides <see cref="ClientOptions.Repeat"/>.</summary>
        public bool? Repeat { get; set; }

        /// <summary>Names the request, in 1 to 255 bytes. A <c>once</c> method gives the same user and id the first answer.</summary>
        public string? Id { get; set; }
    }
}
