using System;
using System.Collections.Generic;
using System.Threading.Tasks;

namespace Millet.Tests
{
    /// <summary>The C# side of sdk/cases/player.mjs. A callback outside of its client's poll ends the process.</summary>
    internal sealed class Player : IDisposable
    {
        [ThreadStatic]
        private static Player? polling;

        private readonly Dictionary<string, View<JsonValue>> views = new();
        private readonly HashSet<string> seen = new();
        private readonly List<JsonValue> kept = new();
        private readonly List<IDisposable> listeners = new();
        private readonly TaskCompletionSource<bool> released = new();
        private readonly MilletClient me;
        private readonly JsonValue options;
        private readonly long number;
        private int tokensAsked;
        private long frame;
        private bool isPaused;

        public Player(long number, JsonValue options)
        {
            (this.number, this.options) = (number, options);
            me = new MilletClient(options["urls"].AsList(url => url.AsString()), new ClientOptions
            {
                Token = options["token"].Text,
                TokenSource = options.Has("tokens") ? NextTokenAsync : null,
                Relogin = options["refresh"].Text is { } saved ? new RefreshTokens { Saved = saved, Save = text => Tell("stored", text) } : null,
                Version = options["version"].Text,
                SavedSession = options["saved"].Text,
                Compression = options["compression"].IsTrue,
                Timeout = TimeSpan.FromMilliseconds(options["timeout"].AsDouble()),
                Patience = TimeSpan.FromMilliseconds(options["patience"].AsDouble()),
                HandlerTimeout = TimeSpan.FromMilliseconds(options["handlerTimeout"].AsDouble()),
                OnError = error => Tell("errors", Program.Describe(error)["error"]),
            });
            me.StateChanged += (state, why) =>
                Tell("states", state switch { ClientState.Online => "online", ClientState.Resuming => "resuming", _ => why!.Error });
            me.Gap += stream => Tell("events", JsonValue.Object(("stream", stream), ("body", "gap")));
            me.RoomsChanged += rooms => Tell("rooms", JsonValue.List(rooms, room => room));
            foreach (var name in options["hears"].Values) listeners.Add(me.On(name.AsString(), HearAsync));
        }

        public void Frame()
        {
            frame++;
            if (!isPaused) AllowCallbacks(me.Poll);
        }

        public void Dispose() => AllowCallbacks(() => me.Dispose());

        public async Task<JsonValue> DoAsync(string verb, JsonValue args)
        {
            switch (verb)
            {
                case "connect":
                    await me.ConnectAsync();
                    break;
                case "request":
                    return await RequestAsync(args);
                case "status":
                    return JsonValue.Object(("user", me.User), ("session", me.SessionNumber), ("url", me.Address), ("tokensAsked", tokensAsked));
                case "listen":
                    me.On(args["event"].AsString(), HearAsync, args["stream"].Text);
                    break;
                case "unlisten":
                    listeners.ForEach(listener => listener.Dispose());
                    break;
                case "release":
                    released.SetResult(true);
                    break;
                case "watch":
                    views[args.AsString()] = me.Watch(args.AsString(), view => Tell("views", JsonValue.Object(
                        ("name", view.Name), ("frame", frame),
                        ("value", view.Value), ("isCurrent", view.IsCurrent), ("error", view.Error?.Error))));
                    break;
                case "keep":
                    views["kept"] = me.Watch(args.AsString(), view => kept.Add(view.Value ?? JsonValue.Null));
                    break;
                case "kept":
                    return JsonValue.List(kept, value => value);
                case "share":
                    Typed.WatchSharing(me, args.AsString(), same => Tell("views", same));
                    break;
                case "unwatch":
                    views[args.AsString()].Dispose();
                    break;
                case "play":
                    return await Typed.PlayAsync(me);
                case "mirror":
                    await Typed.MirrorAsync(me, (uint)args.AsLong());
                    break;
                case "crowd":
                    return JsonValue.List(await Threads.CrowdAsync(me));
                case "misread":
                    me.On(new EventType<bool>("news", body => body.AsBool()), news => Tell("events", news.Body));
                    _ = me.Watch("test.Till.own", value => value.AsBool(), null);
                    return await me.RequestAsync("test.Player.log", null, result => result.AsBool());
                case "pause":
                    isPaused = args.AsBool();
                    break;
                case "close":
                    await me.CloseAsync();
                    break;
                case "quit":
                    Dispose();
                    return me.SaveSession();
                default:
                    throw new ArgumentException($"no such order: {verb}");
            }
            return JsonValue.Null;
        }

        private async Task<JsonValue> RequestAsync(JsonValue request)
        {
            var (route, args) = (request["route"].AsString(), request["args"]);
            var call = new CallOptions { Id = request["id"].Text };
            if (request.Has("repeat")) call.Repeat = request["repeat"].AsBool();
            if (request.Has("timeout")) call.Timeout = TimeSpan.FromMilliseconds(request["timeout"].AsDouble());
            var result = args.Text == null
                ? await me.RequestAsync(route, args, call)
                : JsonValue.Bytes(await me.RequestBytesAsync(route, args.AsBytes(), call));
            CheckInPoll();
            return result;
        }

        private Task<string> NextTokenAsync()
        {
            CheckInPoll();
            var token = options["tokens"][Math.Min(tokensAsked++, options["tokens"].Values.Count - 1)];
            return Task.Run(() => token.AsString());
        }

        private async Task HearAsync(Push<JsonValue> push)
        {
            var body = push.Bytes.IsEmpty ? push.Body.Text ?? push.Body["text"].AsString() : Convert.ToBase64String(push.Bytes.Span);
            Tell("events", JsonValue.Object(("stream", push.Stream), ("body", body), ("id", push.Id)));
            if (body == options["hangsAt"].Text) await released.Task;
            while (body == options["asksAt"].Text) await me.RequestAsync("test.Player.log");
            if (body == "cancel") throw new OperationCanceledException("canceled");
            if (body == "close") await me.CloseAsync();
            if (seen.Add(body)) await HearFirstTimeAsync(body);
            if (body != "throw") return;
            await Task.Yield();
            throw new InvalidOperationException("thrown");
        }

        private async Task HearFirstTimeAsync(string text)
        {
            var player = new Generated.PlayerGrain(me);
            try
            {
                await (text switch
                {
                    "claim" or "claim and hide the cause" => player.EchoAsync("claimed"),
                    "time out" => player.WriteAsync("", 2000, new CallOptions { Timeout = TimeSpan.Zero }),
                    "refuse" => player.RepeatAsync("no", times: 1, fails: true),
                    "retry" => throw new RetryLaterException(TimeSpan.Zero),
                    "retry tomorrow" => throw new RetryLaterException(TimeSpan.FromDays(1)),
                    _ => Task.CompletedTask,
                });
            }
            catch (MilletException cause) when (text is "time out" or "claim and hide the cause")
            {
                throw new InvalidOperationException("wrapped", text == "time out" ? cause : null);
            }
        }

        private void AllowCallbacks(Action during)
        {
            polling = this;
            during();
            polling = null;
        }

        private void CheckInPoll()
        {
            if (options["waitsForThreads"].IsTrue) Threads.WaitForCaller(me);
            if (polling == this) return;
            Console.Error.WriteLine($"a callback outside of Poll:\n{Environment.StackTrace}");
            Environment.Exit(1);
        }

        private void Tell(string kind, JsonValue value)
        {
            CheckInPoll();
            Program.Tell(number, kind, value);
        }
    }
}
