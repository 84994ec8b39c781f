#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Text;

    /// <summary>Called once: with the answer's body, its error, or the end of the link.</summary>
    internal delegate void Answer(MilletException? failure, byte[] body);

    /// <summary>Hears what a link gets besides answers.</summary>
    internal interface ILinkListener
    {
        void OnPosition(Link link, JsonValue position);
        void OnPush(Link link, RawPush push);
        void OnView(Link link, byte[] body);
        void OnEnd(Link link, MilletException why);
    }

    /// <summary>One connection: handshake, heartbeats, answers by id, and noticing that it is dead.</summary>
    internal sealed class Link
    {
        /// <summary>A poll reads at most so many pieces, so a fast sender cannot freeze the game.</summary>
        public const int MaxPieces = 4096;
        /// <summary>
        /// A tick is half the patience. Waits are counted in ticks, one a poll at most: a game that stood still must not
        /// blame the gateway for that.
        /// </summary>
        private const int PingTicks = 4;
        /// <summary>A later try gets up to three times as many, for slow networks.</summary>
        private const int HandshakeTicks = 5;
        /// <summary>A gateway drops a client that is silent for two heartbeats. The rest is for the way there.</summary>
        private const double SilentHeartbeats = 1.5;

        private readonly Dictionary<int, (double At, Answer Answer)> asked = new();
        private readonly PacketReader reader = new();
        private readonly ITransport transport;
        private readonly ILinkListener listener;
        private readonly Loop loop;
        private readonly double patienceMs;
        private Exception? sendFailure;
        private string stream = "";
        private int lastId;
        private double heartbeatMs;
        private double heardAt;
        private double sentAt;
        private double tickedAt;
        private bool isInDoubt;
        /// <summary>Until a sign of life must have come; 0 if none is awaited.</summary>
        private int ticksLeft;

        public Link(string address, ClientOptions options, int failures, Loop loop, ILinkListener listener)
        {
            (Address, this.loop, this.listener) = (address, loop, listener);
            transport = options.Transport(new Uri(address));
            patienceMs = Loop.Limit(options.Patience);
            heardAt = tickedAt = loop.Now;
            ticksLeft = HandshakeTicks * Math.Min(1 + failures, 3);
            var offers = JsonValue.Object(
                ("version", 1), ("pieces", true), ("repeats", true), ("confirmed", true), ("binary", true),
                ("lz4", options.Compression));
            var user = options.Version == null ? JsonValue.Object() : JsonValue.Object(("version", options.Version));
            var hello = JsonValue.Object(("sys", JsonValue.Object(("millet", offers))), ("user", user));
            Send(Wire.Packet(PacketType.Handshake, hello.ToUtf8()));
        }

        public string Address { get; }

        /// <summary>Null until the handshake is answered.</summary>
        public string? Secret { get; private set; }

        public bool TakesBinary { get; private set; }

        /// <summary>What its gateway has said at the login.</summary>
        public JsonValue Welcome { get; set; } = JsonValue.Null;

        /// <summary>The gateway has asked for a move.</summary>
        public bool IsLeaving { get; set; }

        /// <summary>Why it has ended. Its <c>Ran</c> holds for the requests without an answer.</summary>
        public MilletException? End { get; private set; }

        private bool IsSilent => heartbeatMs > 0 && loop.Now - sentAt > SilentHeartbeats * heartbeatMs;

        /// <summary>
        /// Whether the gateway may have dropped the connection for this side's silence, until it has answered a ping. A
        /// request that was sent meanwhile would end with an unknown outcome.
        /// </summary>
        public bool CheckDoubt()
        {
            if (IsSilent) Send(Wire.Packet(PacketType.Heartbeat));
            return isInDoubt;
        }

        /// <summary>Sends on a link that has not ended. The answer never comes before this returns.</summary>
        public void Request(byte[] route, byte[] body, byte[]? requestId, bool isBinary, Answer answer)
        {
            lastId = (lastId % 0x0FFFFFFF) + 1;
            asked[lastId] = (loop.Now, answer);
            Send(Wire.Request(lastId, route, body, requestId, isBinary));
        }

        /// <summary>Calls a route of the gateway. If <paramref name="take"/> throws, the link ends.</summary>
        public void Ask(string route, JsonValue args, Action<JsonValue>? take = null, Action<MilletException>? fail = null) =>
            Request(Encoding.UTF8.GetBytes(route), args.ToUtf8(), null, false, (failure, body) =>
            {
                if (failure == null) take?.Invoke(JsonValue.Parse(body));
                else fail?.Invoke(failure);
            });

        public void Poll()
        {
            try
            {
                for (var left = MaxPieces; left > 0 && End == null; left--)
                {
                    if (transport.Receive() is not { } piece) break;
                    heardAt = loop.Now;
                    Read(reader, piece);
                    if (Secret == null) continue;
                    ticksLeft = 0;
                    // On a slow line, the gateway's question for a sign of life is behind all that it has sent.
                    if (heardAt - sentAt > heartbeatMs) Send(Wire.Packet(PacketType.Heartbeat));
                }
            }
            catch (Exception error)
            {
                Close($"has failed: {error.Message}");
            }
            if (sendFailure != null) Close($"has failed: {sendFailure.Message}");
            if (End == null && loop.Now - tickedAt >= patienceMs / 2) Tick();
        }

        public void Close(string how = "was closed") =>
            Finish(new MilletException("disconnected", $"the connection to {Address} {how}", Ran.Unknown));

        private void Send(byte[] packet)
        {
            var wasSilent = IsSilent;
            (sentAt, isInDoubt) = (loop.Now, isInDoubt || wasSilent);
            try
            {
                if (End == null && sendFailure == null) transport.Send(packet);
            }
            catch (Exception error)
            {
                sendFailure = error;
            }
            if (wasSilent) Ping();
        }

        /// <summary>Ends the link unless the gateway shows soon that it is there.</summary>
        private void Ping()
        {
            if (ticksLeft > 0) return;
            ticksLeft = PingTicks;
            Send(Wire.Packet(PacketType.Heartbeat, 1));
        }

        private void Read(PacketReader from, byte[] piece)
        {
            from.Add(piece);
            while (End == null && from.Next() is var (type, body))
            {
                if (type == PacketType.Block && from == reader) Read(new PacketReader(), Lz4.Decode(body));
                else Take(type, body);
                // After each packet, so that the session's positions are never ahead of what the game has heard.
                loop.RunCallbacks();
            }
        }

        private void Take(PacketType type, byte[] body)
        {
            switch (type)
            {
                case PacketType.Handshake:
                    TakeHandshake(JsonValue.Parse(body));
                    break;
                case PacketType.Heartbeat when body.Length > 0 && body[0] == 1:
                    Send(Wire.Packet(PacketType.Heartbeat));
                    break;
                case PacketType.Heartbeat:
                    // Only this answers a ping. Other packets may have waited in the socket since before the silence.
                    isInDoubt = false;
                    break;
                case PacketType.Data when (body[0] & ~Wire.Binary) == Wire.Push:
                    TakePush(body);
                    break;
                case PacketType.Data:
                    TakeAnswer(body);
                    break;
                case PacketType.View:
                    listener.OnView(this, body);
                    break;
                case PacketType.Farewell:
                    Finish(MilletException.From(JsonValue.Parse(body)).With(Ran.No));
                    break;
                case PacketType.Position:
                    var position = JsonValue.Parse(body);
                    stream = position[0].AsString();
                    listener.OnPosition(this, position);
                    break;
            }
        }

        private void TakeHandshake(JsonValue answer)
        {
            if (answer["code"].Number != 200)
            {
                Finish(MilletException.From(answer));
                return;
            }
            heartbeatMs = answer["sys"]["heartbeat"].AsDouble() * 1000;
            Secret = answer["sys"]["millet"]["secret"].AsString();
            TakesBinary = answer["sys"]["millet"]["binary"].IsTrue;
            Send(Wire.Packet(PacketType.Acknowledgement));
        }

        private void TakePush(byte[] data)
        {
            var name = Encoding.UTF8.GetString(data, 2, data[1]);
            var body = data.AsSpan(2 + data[1]);
            var push = data[0] == Wire.Push
                ? new RawPush(name, stream, Encoding.UTF8.GetString(body))
                : new RawPush(name, stream, "null", bytes: body.ToArray());
            listener.OnPush(this, push);
        }

        private void TakeAnswer(byte[] data)
        {
            var (id, at) = (0, 1);
            do id |= (data[at] & 127) << (7 * (at - 1));
            while (data[at++] > 127);
            if (!asked.TryGetValue(id, out var request)) return;
            var body = data.AsSpan(at).ToArray();
            request.Answer(data[0] == Wire.Error ? MilletException.From(JsonValue.Parse(body)) : null, body);
            // Only now: a request whose answer cannot be read hears of the link's end.
            asked.Remove(id);
        }

        private void Tick()
        {
            var now = loop.Now;
            var hasSlept = now - tickedAt > 2 * patienceMs;
            var isOverdue = asked.Values.Any(request => now - Math.Max(request.At, heardAt) >= patienceMs);
            tickedAt = now;
            if (ticksLeft > 0)
            {
                if (--ticksLeft == 0) Close("does not answer");
            }
            else if (hasSlept || isOverdue || isInDoubt || now - heardAt > heartbeatMs + patienceMs)
            {
                Ping();
            }
        }

        private void Finish(MilletException why)
        {
            if (End != null) return;
            End = why;
            loop.Post(transport.Dispose);
            foreach (var request in asked.OrderBy(pair => pair.Key)) request.Value.Answer(why, Array.Empty<byte>());
            asked.Clear();
            listener.OnEnd(this, why);
        }
    }
}
