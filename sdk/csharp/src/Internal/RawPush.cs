#nullable enable

namespace Millet.Internal
{
    using System;

    /// <summary>
    /// An event before it is read. JSON that the decoder refuses must fail in its handler's place: if it ended the link,
    /// each resume would bring it again.
    /// </summary>
    internal sealed class RawPush
    {
        private JsonValue? body;

        public RawPush(string name, string stream, string json, string? id = null, ReadOnlyMemory<byte> bytes = default) =>
            (Name, Stream, Json, Id, Bytes) = (name, stream, json, id, bytes);

        public string Name { get; }
        public string Stream { get; }
        public string Json { get; }
        public string? Id { get; }
        public ReadOnlyMemory<byte> Bytes { get; }

        public JsonValue Parse() => body ??= JsonValue.Parse(Json);
    }
}
