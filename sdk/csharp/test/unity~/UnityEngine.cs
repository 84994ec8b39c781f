using System;
using System.Collections.Generic;

#pragma warning disable CS1591

// Stand-ins for the members of Unity that the component and the sample use. The internal ones are for Scene.
namespace UnityEngine
{
    public class Object
    {
        internal bool IsDestroyed { get; set; }

        public static bool operator ==(Object? left, Object? right) => ReferenceEquals(Living(left), Living(right));

        public static bool operator !=(Object? left, Object? right) => !(left == right);

        public override bool Equals(object? other) => ReferenceEquals(this, other);

        public override int GetHashCode() => 0;

        private static Object? Living(Object? known) => known is { IsDestroyed: false } ? known : null;
    }

    public sealed class GameObject : Object
    {
        public bool activeInHierarchy { get; internal set; } = true;

        internal List<MonoBehaviour> Components { get; } = new();
    }

    public class MonoBehaviour : Object
    {
        public bool enabled { get; set; } = true;

        public GameObject gameObject { get; internal set; } = new();

        public T GetComponent<T>() => (T)(object)gameObject.Components.Find(component => component is T);
    }

    public struct Vector3 { public float x, y, z; }

    public sealed class SerializeField : Attribute { }

    public sealed class TooltipAttribute : Attribute { public TooltipAttribute(string tooltip) { } }

    public sealed class AddComponentMenu : Attribute { public AddComponentMenu(string menuName) { } }

    public sealed class DefaultExecutionOrder : Attribute { public DefaultExecutionOrder(int order) { } }

    public sealed class RequireComponent : Attribute { public RequireComponent(Type requiredComponent) { } }

    public static class Application { public static bool runInBackground { get; set; } }

    public static class Debug
    {
        internal static List<Exception> Logged { get; } = new();

        public static void LogException(Exception exception, Object context) => Logged.Add(exception);
    }

    public sealed class GUIStyle
    {
        public GUIStyle(GUIStyle? other) { }

        public bool richText { get; set; } = true;
    }

    public sealed class GUISkin { public GUIStyle label { get; } = new(null); }

    public static class GUI { public static GUISkin skin { get; } = new(); }

    public sealed class GUILayoutOption { }

    public static class GUILayout
    {
        internal static List<string> Labels { get; } = new();

        /// <summary>What the user types before pressing the button.</summary>
        internal static string? Submitted { get; set; }

        public static void Label(string text, GUIStyle style, params GUILayoutOption[] options) =>
            Labels.Add(style.richText ? "markup" : text);

        public static string TextField(string text, params GUILayoutOption[] options) => Submitted ?? text;

        public static bool Button(string text, params GUILayoutOption[] options) => Submitted != null;

        public static GUILayoutOption Width(float width) => new();
    }
}
