#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>What a resume needs: the user, the secrets and a position in each stream.</summary>
    internal sealed class Session
    {
        /// <summary>As many as a resume may show.</summary>
        private const int MaxSecrets = 16;

        private Dictionary<string, (string Id, long Offset)> positions = new();
        private List<string> secrets = new();
        private JsonValue roomsVersion = JsonValue.Null;
        private string? lastUser;

        public string? User { get; private set; }
        public long? Number { get; private set; }
        public IReadOnlyList<string> Rooms { get; private set; } = Array.Empty<string>();

        /// <summary>How long the session outlives its connection; the cluster's default until a gateway tells.</summary>
        public double GraceMs { get; private set; } = 30_000;

        /// <summary>Confirmed pushes whose acknowledgement has no answer yet. They count for the user's next session too.</summary>
        public List<string> Handled { get; private set; } = new();

        public static Session Restore(string text)
        {
            var saved = JsonValue.Parse(text);
            var resume = saved["resume"];
            return new Session
            {
                User = resume["user"].AsString(),
                lastUser = resume["user"].AsString(),
                secrets = resume["secrets"].AsList(secret => secret.AsString()),
                positions = Positions(resume),
                roomsVersion = resume["rooms_version"],
                Handled = saved["handled"].AsList(id => id.AsString()),
            };
        }

        public string? Save() =>
            User == null ? null : JsonValue.Object(("resume", Describe()), ("handled", JsonValue.List(Handled, id => id))).ToString();

        /// <summary>The argument <c>resume</c>. The new secret counts from now on, because the answer may get lost.</summary>
        public JsonValue? Resume(string secret)
        {
            if (User == null) return null;
            var resume = Describe();
            secrets.Add(secret);
            if (secrets.Count > MaxSecrets) secrets.RemoveAt(1);
            return resume;
        }

        public void Welcome(JsonValue welcome, string secret)
        {
            (User, Number) = (welcome["user"].AsString(), welcome["session"].AsLong());
            if (lastUser != User) Handled.Clear();
            lastUser = User;
            secrets = new List<string> { secret };
            foreach (var pair in Positions(welcome)) positions.TryAdd(pair.Key, pair.Value);
            GraceMs = welcome["grace_ms"].Number ?? GraceMs;
            SetRooms(welcome);
        }

        public void SetRooms(JsonValue news)
        {
            (Rooms, roomsVersion) = (news["rooms"].AsList(room => room.AsString()), news["rooms_version"]);
            foreach (var left in positions.Keys.Except(Rooms.Append("")).ToArray()) positions.Remove(left);
        }

        public void SetPosition(string stream, string id, long offset) => positions[stream] = (id, offset);

        public void Advance(string stream)
        {
            if (positions.TryGetValue(stream, out var at)) SetPosition(stream, at.Id, at.Offset + 1);
        }

        /// <summary>Returns the streams that the session had.</summary>
        public string[] Forget()
        {
            var streams = Rooms.Prepend("").Union(positions.Keys).ToArray();
            (User, Number, Rooms) = (null, null, Array.Empty<string>());
            positions.Clear();
            return streams;
        }

        private static Dictionary<string, (string, long)> Positions(JsonValue of) =>
            of["positions"].AsMap(at => (at[0].AsString(), at[1].AsLong()));

        private JsonValue Describe() => JsonValue.Object(
            ("user", User),
            ("secrets", JsonValue.List(secrets, secret => secret)),
            ("positions", JsonValue.Map(positions, at => JsonValue.List(at.Id, at.Offset))),
            ("rooms_version", roomsVersion.IsNull ? null : roomsVersion));
    }
}
