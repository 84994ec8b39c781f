#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Text;

    /// <summary>A request of the game, and what has become of its tries.</summary>
    internal sealed class Call
    {
        /// <summary>Route and arguments: a packet's 64 KiB less flag, id and the route's length.</summary>
        private const int MaxBytes = (64 * 1024) - 6;

        private readonly string grain;
        private readonly string service;
        private readonly string key;
        private readonly string method;

        public Call(string name, byte[] body, bool isBinary, string? id, Answer answer)
        {
            (Name, Route, Body, IsBinary, Answer) = (name, Encoding.UTF8.GetBytes(name), body, isBinary, answer);
            Id = id == null ? null : Encoding.UTF8.GetBytes(id);
            var dot = name.LastIndexOf('.');
            (grain, method) = (name[..Math.Max(dot, 0)], name[(dot + 1)..]);
            var slash = grain.IndexOf('/', StringComparison.Ordinal);
            (service, key) = slash < 0 ? (grain, "") : (grain[..slash], grain[(slash + 1)..]);
        }

        public string Name { get; }
        public byte[] Route { get; }
        public byte[] Body { get; }
        public bool IsBinary { get; }
        public Answer Answer { get; }
        public double Deadline { get; set; }
        public bool MayRepeat { get; set; }
        public bool IsSettled { get; set; }
        public int Failures { get; set; }

        /// <summary>The game's request id, or that of a try that may have run.</summary>
        public byte[]? Id { get; set; }

        /// <summary>Why it may be repeated, as the gateway of its last try has said.</summary>
        public string? Mark { get; set; }

        /// <summary>How many tries may have run.</summary>
        public int Doubts { get; set; }

        /// <summary>Where it is under way.</summary>
        public Link? Link { get; set; }

        /// <summary>The link of a try that may still start.</summary>
        public Link? LostOn { get; set; }

        /// <summary>It is not sent before this time.</summary>
        public double RepeatAt { get; set; }

        /// <summary>Why it can never be sent, if so.</summary>
        public MilletException? Check()
        {
            if (Route.Length > 255) return new("bad_request", "a route has at most 255 bytes");
            if (Id?.Length is 0 or > 255) return new("bad_request", "an id is text of 1 to 255 bytes");
            return HasRoom(Id) ? null : new("packet_too_large", $"{Name} is over the limit of 64 KiB");
        }

        public bool HasRoom(byte[]? id) => Route.Length + Body.Length + (id == null ? 0 : 2 + id.Length) <= MaxBytes;

        public string? MarkOn(Link link) => link.Welcome["repeatable"][service][method].Text;

        /// <summary>The same for all routes to one grain. No key means the user's grain or the grain 0.</summary>
        public string GrainOn(Link link) => key is "" or "0" || key == link.Welcome["user"].Text ? service : grain;
    }
}
