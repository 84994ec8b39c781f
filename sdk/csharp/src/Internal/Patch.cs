#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Buffers.Binary;
    using System.Collections.Generic;
    using System.Text;

    /// <summary>Reads snapshots and patches (contributing/patches.md). A patched value shares what has not changed.</summary>
    internal sealed class Patch
    {
        private const int MaxBytes = 4 << 20;
        private const int MaxDepth = 100;
        private static readonly double[] Scales = { 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8 };

        private readonly byte[] bytes;
        private readonly object draft;
        private int at;

        private Patch(byte[] bytes, int at, object draft) => (this.bytes, this.at, this.draft) = (bytes, at, draft);

        private enum Kind
        {
            Simple, Integer, NegativeInteger, Decimal, NegativeDecimal, Text, List, Object, Keep, Remove, Insert, Edit,
        }

        /// <summary>
        /// The value after the bytes from <paramref name="start"/> on. Lists and objects that were made with the same
        /// <paramref name="draft"/> are changed in place, so a backlog of patches copies them once.
        /// </summary>
        /// <exception cref="FormatException">They are malformed, or do not fit the old value.</exception>
        public static JsonValue Apply(JsonValue old, byte[] bytes, int start, object draft)
        {
            Check(bytes.Length - start <= MaxBytes);
            var patch = new Patch(bytes, start, draft);
            var value = patch.Change(old, patch.Head(), 0);
            Check(patch.at == bytes.Length);
            return value;
        }

        private static void Check(bool holds)
        {
            if (!holds) throw Malformed();
        }

        private static FormatException Malformed() => new("a snapshot or patch is malformed");

        private JsonValue Change(JsonValue old, (Kind Kind, long N) head, int depth) =>
            head.Kind == Kind.Edit ? Edit(old, head.N, depth + 1) : Value(head, depth);

        private JsonValue Edit(JsonValue old, long steps, int depth)
        {
            Check(old.Kind is JsonKind.List or JsonKind.Object);
            for (long index = 0; steps > 0; steps--)
            {
                var (start, (kind, n)) = (at, Head());
                if (kind is Kind.Remove or Kind.Insert)
                {
                    at = start;
                    return Rebuild(old, index, steps, depth);
                }
                Check((index += kind == Kind.Keep ? n : 1) <= old.Values.Count);
                if (kind != Kind.Keep) old = old.Replace((int)index - 1, Change(old[(int)index - 1], (kind, n), depth), draft);
            }
            return old;
        }

        /// <summary>The rest of an edit that removes or inserts entries.</summary>
        private JsonValue Rebuild(JsonValue old, long kept, long steps, int depth)
        {
            var keys = old.Kind == JsonKind.Object ? new List<string>(old.Keys.Count) : null;
            var values = new List<JsonValue>(old.Values.Count);
            long index = 0;
            while (index < kept) values.Add(Next());
            for (; steps > 0; steps--)
            {
                var (kind, n) = Head();
                if (kind == Kind.Keep) while (n-- > 0) values.Add(Next());
                else if (kind == Kind.Remove) Check((index += n) <= old.Values.Count);
                else if (kind == Kind.Insert) while (n-- > 0) Entry(keys, values, depth);
                else values.Add(Change(Next(), (kind, n), depth));
            }
            while (index < old.Values.Count) values.Add(Next());
            return new JsonValue(keys, values, draft);

            JsonValue Next()
            {
                Check(index < old.Values.Count);
                keys?.Add(old.Keys[(int)index]);
                return old[(int)index++];
            }
        }

        private JsonValue Value((Kind, long) head, int depth) => head switch
        {
            (Kind.Simple, 0) => JsonValue.Null,
            (Kind.Simple, 1) => false,
            (Kind.Simple, 2) => true,
            (Kind.Simple, 3) => BitConverter.Int64BitsToDouble(BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(Skip(8)))),
            (Kind.Integer, var n) => n,
            (Kind.NegativeInteger, var n) => -(double)n,
            (Kind.Decimal, var n) => (n >> 3) / Scales[n & 7],
            (Kind.NegativeDecimal, var n) => -((n >> 3) / Scales[n & 7]),
            (Kind.Text, var n) => Encoding.UTF8.GetString(bytes, Skip(n), (int)n),
            (Kind.List, var n) => Entries(null, at + n, depth + 1),
            (Kind.Object, var n) => Entries(new List<string>(), at + n, depth + 1),
            _ => throw Malformed(),
        };

        private JsonValue Entries(List<string>? keys, long end, int depth)
        {
            Check(depth <= MaxDepth);
            var values = new List<JsonValue>();
            while (at < end) Entry(keys, values, depth);
            Check(at == end);
            return new JsonValue(keys, values, draft);
        }

        private void Entry(List<string>? keys, List<JsonValue> values, int depth)
        {
            keys?.Add(Value(Head(), depth).Text ?? throw Malformed());
            values.Add(Value(Head(), depth));
        }

        private (Kind, long) Head()
        {
            var first = bytes[Skip(1)];
            if (first >= 0xC0) return (Kind.Integer, ((first & 63) << 8) | bytes[Skip(1)]);
            long n = first & 7;
            for (int more = first & 8, shift = 3; more != 0; shift += 7)
            {
                var next = bytes[Skip(1)];
                n |= (next & 127L) << shift;
                more = next & 128;
                Check(shift < 53 && n <= JsonValue.MaxExact);
            }
            return ((Kind)(first >> 4), n);
        }

        /// <summary>Returns where the bytes begin.</summary>
        private int Skip(long count)
        {
            Check(count <= bytes.Length - at);
            return (at += (int)count) - (int)count;
        }
    }
}
