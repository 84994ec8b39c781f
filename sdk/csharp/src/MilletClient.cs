#nullable enable

namespace Millet
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;
    using Millet.Internal;

    /// <summary>Whether requests leave now, wait, or fail.</summary>
    public enum ClientState
    {
        /// <summary>There is no connection, also before the first one. Requests wait.</summary>
        Resuming,
        /// <summary>Requests are sent, also while a deploy moves the client to another gateway.</summary>
        Online,
        /// <summary>The client has ended for good. Requests fail.</summary>
        Offline,
    }

    /// <summary>
    /// A user's session, over as many connections as it takes. Call <see cref="Poll"/> in every frame: handlers run and
    /// tasks end only there, and in <see cref="Dispose"/>. Any thread may call the methods.
    /// </summary>
    public sealed partial class MilletClient : IDisposable
    {
        private readonly string[] addresses;
        private readonly ClientOptions settings;
        private readonly Loop loop;
        private readonly Session session = new();
        private readonly Calls calls;
        private readonly Handlers handlers;
        private readonly Confirmed confirmed;
        private readonly Watches watches;
        private readonly Tokens? tokens;
        private readonly Relogin? relogin;
        private readonly TaskCompletionSource<bool> connected = new();
        private readonly TaskCompletionSource<bool> closed = new();
        private bool isPolling;
        private bool isDisposed;

        /// <summary>A client of the gateway at <c>ws://…</c> or <c>wss://…</c>. It does not connect yet.</summary>
        public MilletClient(string address, ClientOptions? options = null) : this(new[] { address }, options)
        {
        }

        /// <summary>A client that tries these gateways in order. It does not connect yet.</summary>
        public MilletClient(IEnumerable<string> addresses, ClientOptions? options = null)
        {
            this.addresses = addresses.DefaultIfEmpty("").ToArray();
            settings = options?.Copy() ?? new ClientOptions();
            loop = new Loop(settings);
            try
            {
                if (settings.SavedSession is { Length: > 0 } saved) session = Session.Restore(saved);
            }
            catch (Exception error) when (error is FormatException or OverflowException)
            {
                loop.Report(new MilletException("bad_options", "the saved session is damaged, and is ignored", cause: error));
            }
            (calls, handlers, watches) = (new Calls(loop), new Handlers(loop), new Watches(loop));
            confirmed = new Confirmed(loop, session, handlers, Loop.Limit(settings.HandlerTimeout));
            if (settings.Token != null || settings.TokenSource != null) tokens = new Tokens(settings, loop);
            else if (settings.Relogin != null) relogin = new Relogin(settings.Relogin, loop);
        }

        /// <summary>Each change of <see cref="State"/>, with the reason for a loss.</summary>
        public event Action<ClientState, MilletException?>? StateChanged;

        /// <summary>Events are missing in this stream; load again what they would have told. It precedes the later events.</summary>
        public event Action<string>? Gap;

        /// <summary>Each change of <see cref="Rooms"/>. A room that was left goes after its last event.</summary>
        public event Action<IReadOnlyList<string>>? RoomsChanged;

        /// <summary>Whether requests leave now, wait, or fail.</summary>
        public ClientState State { get; private set; }

        /// <summary>The user's id; null before a login and when offline.</summary>
        public string? User => IsLive ? session.User : null;

        /// <summary>The session's number, as grains see it.</summary>
        public long? SessionNumber => IsLive ? session.Number : null;

        /// <summary>The rooms that grains have let the session into.</summary>
        public IReadOnlyList<string> Rooms => IsLive ? session.Rooms : Array.Empty<string>();

        /// <summary>The address of the gateway that was used last.</summary>
        public string? Address { get; private set; }

        private bool IsLive => wasConnected && State != ClientState.Offline;

        /// <summary>Connects, and resumes the saved session or logs in with the token. Add handlers first.</summary>
        /// <exception cref="MilletException">The login is refused, or the timeout has passed. The client is offline then.</exception>
        public Task ConnectAsync()
        {
            lock (loop.Gate)
            {
                if (steps == null && State != ClientState.Offline)
                {
                    (steps, deadline) = (Run().GetEnumerator(), loop.Now + Loop.Limit(settings.Timeout));
                }
                return connected.Task;
            }
        }

        /// <summary>Reads what has come, runs handlers, ends tasks, and keeps the connection. It does not wait for the network.</summary>
        public void Poll()
        {
            lock (loop.Gate)
            {
                if (isPolling) return;
                isPolling = true;
                try
                {
                    loop.Owners.Poll();
                    loop.RunCallbacks();
                    PollLinks();
                    watches.Poll();
                    calls.Poll();
                    confirmed.Poll();
                    loop.Poll();
                    // No poll follows a callback that has disposed of the client.
                    if (isDisposed) loop.Poll();
                }
                finally
                {
                    isPolling = false;
                }
            }
        }

        /// <summary>Calls <c>Interface.method</c> or <c>Interface/key.method</c> with an object of arguments.</summary>
        /// <exception cref="MilletException">The task's only failure.</exception>
        /// <exception cref="ObjectDisposedException">The client was disposed.</exception>
        public Task<JsonValue> RequestAsync(string route, JsonValue? args = null, CallOptions? options = null) =>
            RequestAsync(route, args, result => result, options);

        /// <summary>Calls a method and reads its result. If that throws, the task fails with <c>bad_answer</c>.</summary>
        public Task<T> RequestAsync<T>(string route, JsonValue? args, Func<JsonValue, T> read, CallOptions? options = null) =>
            Request(route, (args ?? JsonValue.Object()).ToUtf8(), false, body => read(JsonValue.Parse(body)), options);

        /// <summary>Calls a method with a binary body, which is copied.</summary>
        public Task<byte[]> RequestBytesAsync(string route, ReadOnlySpan<byte> args, CallOptions? options = null) =>
            Request(route, args.ToArray(), true, body => body, options);

        /// <summary>Hears an event until the result is disposed: from all streams, one room, or the user's own stream "".</summary>
        public IDisposable On(string name, Action<Push<JsonValue>> handler, string? stream = null) =>
            On(new EventType<JsonValue>(name, body => body), handler, stream);

        /// <summary>Hears an event. A confirmed push is acknowledged when the handler's task has ended.</summary>
        public IDisposable On(string name, Func<Push<JsonValue>, Task> handler, string? stream = null) =>
            On(new EventType<JsonValue>(name, body => body), handler, stream);

        /// <summary>Hears a typed event. One that cannot be read is reported as <c>bad_event</c>, and is not acknowledged.</summary>
        public IDisposable On<T>(EventType<T> type, Action<Push<T>> handler, string? stream = null)
        {
            return Listen(type, Run, stream, handler);

            Task Run(Push<T> push)
            {
                handler(push);
                return Task.CompletedTask;
            }
        }

        /// <summary>Hears a typed event. A confirmed push is acknowledged when the handler's task has ended.</summary>
        public IDisposable On<T>(EventType<T> type, Func<Push<T>, Task> handler, string? stream = null) =>
            Listen(type, handler, stream, handler);

        /// <summary>Watches the view <c>Interface.method</c> or <c>Interface/key.method</c>, also before the login.</summary>
        public View<JsonValue> Watch(string name, Action<View<JsonValue>>? changed = null) => Watch(name, value => value, changed);

        /// <summary>Watches a view, and reads each of its values.</summary>
        public View<T> Watch<T>(string name, Func<JsonValue, T> read, Action<View<T>>? changed)
        {
            lock (loop.Gate) return new View<T>(loop, watches, name, read, changed);
        }

        /// <summary>Text for <see cref="ClientOptions.SavedSession"/>, or null. It has the session's secret, but no token.</summary>
        public string? SaveSession()
        {
            lock (loop.Gate) return session.Save();
        }

        /// <summary>Logs out. Requests under way get their answers; those that wait fail. Keep polling. The task never fails.</summary>
        public Task CloseAsync()
        {
            lock (loop.Gate)
            {
                var last = session.User == null ? null : active;
                confirmed.Flush();
                relogin?.LogOut(last);
                last?.Ask("millet.logout", JsonValue.Object());
                Stop(new MilletException("logged_out", "the client has ended the session"), last);
                return closed.Task;
            }
        }

        /// <summary>Ends the client at once, without a logout, and fails its open requests. The session can still be saved.</summary>
        public void Dispose()
        {
            lock (loop.Gate)
            {
                isDisposed = true;
                Stop(new MilletException("aborted", "the client was disposed"));
                CloseLinks();
                steps?.Dispose();
            }
            Poll();
        }

        /// <summary>The handler ends with the object of <paramref name="given"/>, which is the game's own delegate.</summary>
        private IDisposable Listen<T>(EventType<T> type, Func<Push<T>, Task> handler, string? stream, Delegate given)
        {
            lock (loop.Gate)
            {
                confirmed.OnHandler(type.Name);
                var entry = handlers.Add(type.Name, stream, push => Read(type, push) is { } typed ? handler(typed) : null);
                loop.Owners.Add(entry, given);
                return entry;
            }
        }

        private Task<T> Request<T>(string route, byte[] args, bool isBinary, Func<byte[], T> read, CallOptions? options)
        {
            var result = new TaskCompletionSource<T>();
            var call = new Call(route, args, isBinary, options?.Id, (failure, body) =>
            {
                try
                {
                    if (failure != null) result.SetException(failure);
                    else result.SetResult(read(body));
                }
                catch (Exception error)
                {
                    var message = $"the result of {route} cannot be read: {error.Message}";
                    result.SetException(new MilletException("bad_answer", message, Ran.Yes, error));
                }
            });
            lock (loop.Gate)
            {
                if (isDisposed) throw new ObjectDisposedException(nameof(MilletClient));
                call.MayRepeat = options?.Repeat ?? settings.Repeat;
                call.Deadline = loop.Now + Loop.Limit(options?.Timeout ?? settings.Timeout);
                calls.Add(call);
            }
            return result.Task;
        }

        private Push<T>? Read<T>(EventType<T> type, RawPush push)
        {
            try
            {
                return new Push<T>(type.Read(push.Parse()), push.Stream, push.Id, push.Bytes);
            }
            catch (Exception error)
            {
                loop.Report(new MilletException("bad_event", $"{type.Name} cannot be read: {error.Message}", cause: error));
                return null;
            }
        }
    }
}
