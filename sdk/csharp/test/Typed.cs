using System.Threading.Tasks;
using Millet.Generated;

namespace Millet.Tests
{
    /// <summary>Uses what <c>milletctl sdk csharp</c> has written.</summary>
    internal static class Typed
    {
        /// <summary>Reads JSON into a generated type, and writes it again.</summary>
        public static JsonValue Convert(string type, JsonValue json) => type switch
        {
            "Moves" => Codecs.WritePageOfMove(Codecs.ReadPageOfMove(json)),
            "Variants" => JsonValue.List(json.AsList(Codecs.ReadMove), move => move.GetType().Name),
            "Dealt" => Codecs.WriteDealt(Codecs.ReadDealt(json)),
            "Suit" => Codecs.ReadSuit(json).ToString(),
            _ => Codecs.WriteTask_(Codecs.ReadTask_(json)),
        };

        public static async Task<JsonValue> PlayAsync(MilletClient me)
        {
            var (heard, seen) = (new TaskCompletionSource<string>(), new TaskCompletionSource<string>());
            var (player, till) = (new PlayerGrain(me), new TillGrain(me, -7));
            using var notes = me.On(Events.Note, note => heard.SetResult(note.Body.Text), "till:-7");
            using var view = till.WatchShared(shared =>
            {
                if (shared.Value?.Text is { } text) seen.TrySetResult(text);
            });
            var hasJoined = await player.JoinAsync("till:-7");
            await player.PublishAsync(room: "till:-7", text: await player.RepeatAsync("ab", times: 2, fails: false));
            await till.ShowAsync("\"shown\"", new CallOptions { Id = "an id" });
            return JsonValue.List(hasJoined, (await player.EchoAsync("")).User, await heard.Task, await seen.Task);
        }
    }
}
