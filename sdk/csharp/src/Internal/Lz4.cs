#nullable enable

namespace Millet.Internal
{
    using System;

    /// <summary>Decodes compressed packets: a size in four bytes, then an LZ4 block.</summary>
    internal static class Lz4
    {
        public static byte[] Decode(byte[] block)
        {
            var (read, written) = (0, 0);
            var plain = new byte[Next() | (Next() << 8) | (Next() << 16)];
            Check(Next() == 0);
            while (true)
            {
                var token = Next();
                for (var end = End(token >> 4, 0); written < end; written++) plain[written] = Next();
                if (read == block.Length) break;
                var distance = Next() | (Next() << 8);
                Check(distance > 0 && distance <= written);
                // Byte by byte, since a match may overlap what it writes.
                for (var end = End(token & 15, 4); written < end; written++) plain[written] = plain[written - distance];
            }
            Check(written == plain.Length);
            return plain;

            byte Next()
            {
                Check(read < block.Length);
                return block[read++];
            }

            long End(long length, int least)
            {
                for (var more = length == 15 ? 255 : 0; more == 255; length += more) more = Next();
                Check(written + least + length <= plain.Length);
                return written + least + length;
            }
        }

        private static void Check(bool holds)
        {
            if (!holds) throw new FormatException("a compressed packet is damaged");
        }
    }
}
