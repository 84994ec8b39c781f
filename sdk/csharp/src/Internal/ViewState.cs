#nullable enable

namespace Millet.Internal
{
    /// <summary>What is known of a view, before it is read into the game's type.</summary>
    internal readonly struct ViewState
    {
        public ViewState(JsonValue? value, bool isCurrent = false, MilletException? error = null) =>
            (Value, IsCurrent, Error) = (value, isCurrent, error);

        public JsonValue? Value { get; }
        public bool IsCurrent { get; }
        public MilletException? Error { get; }
    }
}
