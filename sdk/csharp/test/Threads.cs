using System;
using System.Linq;
using System.Threading;
using System.Threading.Tasks;

namespace Millet.Tests
{
    /// <summary>Games with many threads, and with only one.</summary>
    internal static class Threads
    {
        /// <summary>Four threads use the client while it polls. Returns the answers of each.</summary>
        public static Task<JsonValue[]> CrowdAsync(MilletClient me) =>
            Task.WhenAll(Enumerable.Range(0, 4).Select(_ => Start(() => JsonValue.List(Enumerable.Range(0, 10), number =>
            {
                using var notes = me.On("note", note => { });
                using var view = me.Watch("test.Till.own");
                return me.RequestAsync("test.Player.echo", JsonValue.Object(("text", $"{number}"))).Result["text"];
            }))));

        /// <summary>What a callback does that needs a lock of the game, while another thread holds it and calls the client.</summary>
        public static void WaitForCaller(MilletClient me)
        {
            if (!Start(me.SaveSession).Wait(TimeSpan.FromMinutes(1))) throw new TimeoutException("deadlock");
        }

        /// <summary>Whether the next poll takes a token that the engine's thread has brought. WebGL has no thread pool to help.</summary>
        public static bool TakesTokenAtOnce()
        {
            var (token, hasDialed) = (new TaskCompletionSource<string>(), false);
            using var me = new MilletClient("ws://127.0.0.1", new ClientOptions { TokenSource = () => token.Task, Transport = Dial });
            _ = me.ConnectAsync();
            me.Poll();
            SynchronizationContext.SetSynchronizationContext(new EngineContext());
            token.SetResult("a token");
            me.Poll();
            SynchronizationContext.SetSynchronizationContext(null);
            return hasDialed;

            ITransport Dial(Uri url)
            {
                hasDialed = true;
                throw new NotSupportedException();
            }
        }

        private static Task<T> Start<T>(Func<T> work) => Task.Factory.StartNew(work, TaskCreationOptions.LongRunning);

        private sealed class EngineContext : SynchronizationContext
        {
        }
    }
}
