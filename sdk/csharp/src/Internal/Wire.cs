#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;

    internal enum PacketType
    {
        Handshake = 1, Acknowledgement, Heartbeat, Data, Farewell, Position, View, Block = 15,
    }

    /// <summary>Writes packets (docs/clients/protocol.md), and names the flags of data packets.</summary>
    internal static class Wire
    {
        public const byte Push = 0x06;
        public const byte Error = 0x24;
        public const byte RequestId = 0x40;
        public const byte Binary = 0x80;

        public static byte[] Packet(PacketType type, params byte[] body)
        {
            var packet = new byte[4 + body.Length];
            packet[0] = (byte)type;
            for (var at = 1; at < 4; at++) packet[at] = (byte)((body.Length >> (24 - (8 * at))) & 255);
            body.CopyTo(packet, 4);
            return packet;
        }

        public static byte[] Request(int id, byte[] route, byte[] body, byte[]? requestId, bool isBinary)
        {
            var data = new List<byte>();
            if (requestId != null)
            {
                data.Add(RequestId);
                data.Add((byte)requestId.Length);
                data.AddRange(requestId);
            }
            data.Add(isBinary ? Binary : (byte)0);
            for (; id > 127; id >>= 7) data.Add((byte)((id & 127) | 128));
            data.Add((byte)id);
            data.Add((byte)route.Length);
            data.AddRange(route);
            data.AddRange(body);
            return Packet(PacketType.Data, data.ToArray());
        }
    }

    /// <summary>Finds the packets in bytes that come in pieces of any size.</summary>
    internal sealed class PacketReader
    {
        private byte[] buffer = Array.Empty<byte>();
        private int start;
        private int end;

        public void Add(byte[] piece)
        {
            var kept = end - start;
            if (kept == 0)
            {
                (buffer, start, end) = (piece, 0, piece.Length);
                return;
            }
            if (end + piece.Length > buffer.Length)
            {
                var larger = new byte[2 * (kept + piece.Length)];
                Array.Copy(buffer, start, larger, 0, kept);
                (buffer, start, end) = (larger, 0, kept);
            }
            piece.CopyTo(buffer, end);
            end += piece.Length;
        }

        /// <summary>The next packet, if it is whole.</summary>
        public (PacketType Type, byte[] Body)? Next()
        {
            var rest = buffer.AsSpan(start, end - start);
            if (rest.Length < 4) return null;
            var length = (rest[1] << 16) | (rest[2] << 8) | rest[3];
            if (rest.Length < 4 + length) return null;
            start += 4 + length;
            return ((PacketType)rest[0], rest.Slice(4, length).ToArray());
        }
    }
}
