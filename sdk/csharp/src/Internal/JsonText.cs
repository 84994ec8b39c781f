#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Globalization;
    using System.Linq;
    using System.Text;

    /// <summary>Reads and writes JSON text, which .NET Standard cannot do without reflection.</summary>
    internal sealed class JsonText
    {
        /// <summary>Twice what a node writes. Deeper text is refused before the stack overflows.</summary>
        private const int MaxDepth = 256;
        private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

        private readonly string text;
        private readonly StringBuilder buffer = new();
        private int at;

        private JsonText(string text) => this.text = text;

        public static JsonValue Parse(string text)
        {
            var reader = new JsonText(text);
            var value = reader.Value(0);
            reader.SkipSpace();
            reader.Check(reader.at == text.Length);
            return value;
        }

        public static StringBuilder Write(StringBuilder to, JsonValue value)
        {
            if (value.IsNull) return to.Append("null");
            if (value.Kind == JsonKind.Boolean) return to.Append(value.IsTrue ? "true" : "false");
            if (value.Number is { } number) return to.Append(value.Digits ?? Digits(number));
            if (value.Text is { } text) return Quote(to, text);
            var isObject = value.Kind == JsonKind.Object;
            to.Append(isObject ? '{' : '[');
            for (var index = 0; index < value.Values.Count; index++)
            {
                if (index > 0) to.Append(',');
                if (isObject) Quote(to, value.Keys[index]).Append(':');
                Write(to, value[index]);
            }
            return to.Append(isObject ? '}' : ']');
        }

        private static string Digits(double number)
        {
            if (number == 0 && double.IsNegative(number)) return "-0.0";
            // An integer argument takes no exponent.
            if (number % 1 == 0 && Math.Abs(number) <= JsonValue.MaxExact) return ((long)number).ToString(Invariant);
            // In older runtimes, "R" may lose the last digit.
            var digits = number.ToString("R", Invariant);
            return double.Parse(digits, Invariant) == number ? digits : number.ToString("G17", Invariant);
        }

        private static StringBuilder Quote(StringBuilder to, string text)
        {
            to.Append('"');
            foreach (var c in text)
            {
                if (c < ' ') to.Append("\\u").Append(((int)c).ToString("x4", Invariant));
                else if (c is '"' or '\\') to.Append('\\').Append(c);
                else to.Append(c);
            }
            return to.Append('"');
        }

        private JsonValue Value(int depth)
        {
            Check(depth < MaxDepth);
            if (Take("\"")) return RestOfString();
            if (Take("{")) return Entries(new List<string>(), "}", depth + 1);
            if (Take("[")) return Entries(null, "]", depth + 1);
            if (Take("null")) return JsonValue.Null;
            if (Take("true")) return true;
            if (Take("false")) return false;
            // Mono would drop the sign of zero.
            var isNegative = Take("-");
            var start = at;
            while (at < text.Length && text[at] is (>= '0' and <= '9') or '.' or 'e' or 'E' or '+' or '-') at++;
            var digits = text[start..at];
            Check(double.TryParse(digits, NumberStyles.Float, Invariant, out var number));
            Check(char.IsDigit(text[start]) && double.IsFinite(number));
            var exact = number > JsonValue.MaxExact && digits.All(char.IsDigit) ? (isNegative ? "-" : "") + digits.TrimStart('0') : null;
            return new JsonValue(JsonKind.Number, isNegative ? -number : number, exact);
        }

        private JsonValue Entries(List<string>? keys, string end, int depth)
        {
            var values = new List<JsonValue>();
            while (!Take(end))
            {
                Check(values.Count == 0 || Take(","));
                if (keys != null)
                {
                    Check(Take("\""));
                    keys.Add(RestOfString());
                    Check(Take(":"));
                }
                values.Add(Value(depth));
            }
            return new JsonValue(keys, values);
        }

        private string RestOfString()
        {
            buffer.Clear();
            for (var c = Next(); c != '"'; c = Next()) buffer.Append(c == '\\' ? Escape() : c);
            return buffer.ToString();
        }

        private char Escape()
        {
            var c = Next();
            var index = "\"\\/bfnrt".IndexOf(c, StringComparison.Ordinal);
            if (index >= 0) return "\"\\/\b\f\n\r\t"[index];
            Check(c == 'u' && (at += 4) <= text.Length);
            return (char)ushort.Parse(text[(at - 4)..at], NumberStyles.AllowHexSpecifier, Invariant);
        }

        private char Next()
        {
            Check(at < text.Length && text[at] >= ' ');
            return text[at++];
        }

        private bool Take(string word)
        {
            SkipSpace();
            if (string.CompareOrdinal(text, at, word, 0, word.Length) != 0) return false;
            at += word.Length;
            return true;
        }

        private void SkipSpace()
        {
            while (at < text.Length && text[at] is ' ' or '\t' or '\r' or '\n') at++;
        }

        private void Check(bool holds)
        {
            if (!holds) throw new FormatException($"the text is not JSON, at character {at}");
        }
    }
}
