#nullable enable

namespace Millet
{
    using System;
    using System.Collections.Generic;
    using System.Globalization;
    using System.Linq;
    using System.Text;
    using Millet.Internal;

    /// <summary>The kinds of JSON values.</summary>
    public enum JsonKind
    {
        /// <summary>Null, or a member that is missing.</summary>
        Null,
        /// <summary>True or false.</summary>
        Boolean,
        /// <summary>A finite number.</summary>
        Number,
        /// <summary>Text.</summary>
        String,
        /// <summary>A list of values.</summary>
        List,
        /// <summary>Keys with values.</summary>
        Object,
    }

    /// <summary>
    /// An immutable JSON value. Methods that begin with <c>As</c> throw a <see cref="FormatException"/> for a value of
    /// another kind, and an <see cref="OverflowException"/> for a number that does not fit.
    /// </summary>
    public sealed class JsonValue
    {
        /// <summary>Larger integers travel as text, because a double would round them.</summary>
        internal const long MaxExact = (1L << 53) - 1;

        private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;
        private readonly double number;
        /// <summary>The text, the digits of a large integer, or the key of a missing member.</summary>
        private readonly string? text;
        private readonly string[] keys = Array.Empty<string>();
        private readonly JsonValue[] values = Array.Empty<JsonValue>();
        /// <summary>Set in the lists and objects of a view: the batch of patches that has made this one.</summary>
        private readonly object? draft;
        /// <summary>The last result of <see cref="Shared"/>.</summary>
        private object? typed;

        internal JsonValue(JsonKind kind, double number = 0, string? text = null) =>
            (Kind, this.number, this.text) = (kind, number, text);

        /// <summary>An object if there are keys, else a list.</summary>
        internal JsonValue(IEnumerable<string>? keys, IEnumerable<JsonValue> values, object? draft = null)
        {
            Kind = keys == null ? JsonKind.List : JsonKind.Object;
            this.keys = keys?.ToArray() ?? this.keys;
            this.values = values.ToArray();
            this.draft = draft;
        }

        private JsonValue(JsonValue original, object draft) =>
            (Kind, keys, values, this.draft) = (original.Kind, original.keys, (JsonValue[])original.values.Clone(), draft);

        /// <summary>JSON's null.</summary>
        public static JsonValue Null { get; } = new(JsonKind.Null);

        /// <summary>The kind of this value.</summary>
        public JsonKind Kind { get; }

        /// <summary>Whether this is null or a missing member.</summary>
        public bool IsNull => Kind == JsonKind.Null;

        /// <summary>Whether this is the value true.</summary>
        public bool IsTrue => Kind == JsonKind.Boolean && number != 0;

        /// <summary>The text, or null for any other kind.</summary>
        public string? Text => Kind == JsonKind.String ? text : null;

        /// <summary>An object's keys. Empty for other kinds.</summary>
        public IReadOnlyList<string> Keys => keys;

        /// <summary>A list's items, or an object's values in the order of its keys.</summary>
        public IReadOnlyList<JsonValue> Values => values;

        internal double? Number => Kind == JsonKind.Number ? number : null;

        /// <summary>An integer as it was parsed, if <see cref="Number"/> may have rounded it.</summary>
        internal string? Digits => Kind == JsonKind.Number ? text : null;

        private IEnumerable<(string Key, JsonValue? Value)> Members => keys.Select((key, at) => (key, (JsonValue?)values[at]));

        /// <summary>A member, found by linear search. A missing one <see cref="IsNull"/>.</summary>
        public JsonValue this[string key] =>
            Array.LastIndexOf(keys, key) is >= 0 and var at ? values[at] : new JsonValue(JsonKind.Null, text: key);

        /// <summary>An item. A missing one <see cref="IsNull"/>.</summary>
        public JsonValue this[int index] => index >= 0 && index < values.Length ? values[index] : Null;

        /// <summary>Text, or null.</summary>
        public static implicit operator JsonValue(string? value) => value == null ? Null : new(JsonKind.String, text: value);

        /// <summary>True or false.</summary>
        public static implicit operator JsonValue(bool value) => new(JsonKind.Boolean, value ? 1 : 0);

        /// <summary>A number. One that is not finite becomes text.</summary>
        public static implicit operator JsonValue(double value) =>
            double.IsFinite(value) ? new JsonValue(JsonKind.Number, value) : value.ToString(Invariant);

        /// <summary>An integer. One that a double would round becomes text.</summary>
        public static implicit operator JsonValue(long value) =>
            value is >= -MaxExact and <= MaxExact ? new JsonValue(JsonKind.Number, value) : value.ToString(Invariant);

        /// <summary>An integer. One that a double would round becomes text.</summary>
        public static implicit operator JsonValue(ulong value) =>
            value <= MaxExact ? new JsonValue(JsonKind.Number, value) : value.ToString(Invariant);

        /// <summary>An integer.</summary>
        public static implicit operator JsonValue(int value) => (long)value;

        /// <summary>An integer.</summary>
        public static implicit operator JsonValue(uint value) => (long)value;

        /// <summary>An integer.</summary>
        public static implicit operator JsonValue(ushort value) => (long)value;

        /// <summary>Bytes, as text in base64.</summary>
        public static JsonValue Bytes(byte[] bytes) => Convert.ToBase64String(bytes);

        /// <summary>A list of these items.</summary>
        public static JsonValue List(params JsonValue[] items) => List(items, item => item);

        /// <summary>A list of what <paramref name="write"/> makes of each item.</summary>
        public static JsonValue List<T>(IEnumerable<T> items, Func<T, JsonValue> write) =>
            new(null, items.Select(item => write(item) ?? Null));

        /// <summary>An object. A null reference leaves its member out; <see cref="Null"/> does not.</summary>
        public static JsonValue Object(params (string Key, JsonValue? Value)[] members)
        {
            var present = Array.FindAll(members, member => member.Value != null);
            return new(present.Select(member => member.Key), present.Select(member => member.Value!));
        }

        /// <summary>An object of what <paramref name="write"/> makes of each value.</summary>
        public static JsonValue Map<T>(IReadOnlyDictionary<string, T> map, Func<T, JsonValue> write) =>
            new(map.Select(pair => pair.Key), map.Select(pair => write(pair.Value) ?? Null));

        /// <summary>Reads JSON text.</summary>
        /// <exception cref="FormatException">It is not JSON.</exception>
        public static JsonValue Parse(string text) => JsonText.Parse(text);

        internal static JsonValue Parse(ReadOnlySpan<byte> utf8) => Parse(Encoding.UTF8.GetString(utf8));

        /// <summary>Whether this is an object with that key.</summary>
        public bool Has(string key) => Array.IndexOf(keys, key) >= 0;

        /// <summary>This object without some members.</summary>
        public JsonValue Without(params string[] unwanted) => Object(Members.Where(m => !unwanted.Contains(m.Key)).ToArray());

        /// <summary>This object, and the members of another that it lacks.</summary>
        public JsonValue With(JsonValue more) => Object(Members.Concat(more.Without(keys).Members).ToArray());

        /// <summary>True or false.</summary>
        public bool AsBool() => Expect(JsonKind.Boolean).IsTrue;

        /// <summary>The text.</summary>
        public string AsString() => Expect(JsonKind.String).text!;

        /// <summary>The bytes of text in base64.</summary>
        public byte[] AsBytes() => Convert.FromBase64String(AsString());

        /// <summary>The number, also from text such as <c>NaN</c>.</summary>
        public double AsDouble() =>
            Text == null ? Expect(JsonKind.Number).number : double.Parse(Text, NumberStyles.Float, Invariant);

        /// <summary>The integer, also from text.</summary>
        public long AsLong() => (Text ?? Digits) is { } digits ? long.Parse(digits, Invariant) : checked((long)Whole());

        /// <summary>The integer, also from text.</summary>
        public ulong AsULong() => (Text ?? Digits) is { } digits ? ulong.Parse(digits, Invariant) : checked((ulong)Whole());

        /// <summary>What <paramref name="read"/> makes of each item of a list.</summary>
        public List<T> AsList<T>(Func<JsonValue, T> read) => Expect(JsonKind.List).values.Select(read).ToList();

        /// <summary>What <paramref name="read"/> makes of each value of an object.</summary>
        public Dictionary<string, T> AsMap<T>(Func<JsonValue, T> read)
        {
            var map = new Dictionary<string, T>(Expect(JsonKind.Object).keys.Length);
            for (var at = 0; at < keys.Length; at++) map[keys[at]] = read(values[at]);
            return map;
        }

        /// <summary>
        /// What <paramref name="read"/> makes of this value. A list or object of a view remembers the result, and returns it
        /// when the same type is asked for again. So the typed values of a view share the parts that have not changed.
        /// </summary>
        public T Shared<T>(Func<JsonValue, T> read) where T : class =>
            draft == null ? read(this) : typed as T ?? (T)(typed = read(this));

        /// <summary>The JSON text.</summary>
        public override string ToString() => JsonText.Write(new StringBuilder(), this).ToString();

        internal byte[] ToUtf8() => Encoding.UTF8.GetBytes(ToString());

        /// <summary>With another value at an index: in place if this belongs to that draft, else in a copy that does.</summary>
        internal JsonValue Replace(int index, JsonValue value, object inDraft)
        {
            var changed = draft == inDraft ? this : new JsonValue(this, inDraft);
            changed.values[index] = value;
            return changed;
        }

        private double Whole() => AsDouble() % 1 == 0 ? number : throw new FormatException($"{this} is not an integer");

        private JsonValue Expect(JsonKind kind)
        {
            if (Kind == kind) return this;
            throw new FormatException(IsNull && text != null ? $"the member {text} is missing" : $"expected {kind}, found {Kind}");
        }
    }
}
