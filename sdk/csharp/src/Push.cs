#nullable enable

namespace Millet
{
    using System;

    /// <summary>An event's name, and how to read its body.</summary>
    public sealed class EventType<T>
    {
        /// <summary>Describes an event.</summary>
        public EventType(string name, Func<JsonValue, T> read) => (Name, Read) = (name, read);

        /// <summary>The name on the wire.</summary>
        public string Name { get; }

        internal Func<JsonValue, T> Read { get; }
    }

    /// <summary>An event that has come.</summary>
    public sealed class Push<T>
    {
        internal Push(T body, string stream, string? id, ReadOnlyMemory<byte> bytes) =>
            (Body, Stream, Id, Bytes) = (body, stream, id, bytes);

        /// <summary>The event's value. A binary event has JSON's null.</summary>
        public T Body { get; }

        /// <summary>A room's name, or empty for the user's own stream.</summary>
        public string Stream { get; }

        /// <summary>The id of a confirmed push. Other events have none.</summary>
        public string? Id { get; }

        /// <summary>The body of a binary event.</summary>
        public ReadOnlyMemory<byte> Bytes { get; }
    }
}
