using System;
using System.Linq;
using System.Reflection;
using Millet.Samples;
using UnityEngine;

namespace Millet.Tests
{
    /// <summary>An object with the component and the sample. It sends them Unity's messages, by name as Unity does.</summary>
    internal static class Scene
    {
        private static readonly GameObject Holder = new();
        private static readonly MilletConnection Connection = Add<MilletConnection>();

        public static JsonValue Do(string verb, JsonValue args)
        {
            switch (verb)
            {
                case "start":
                    Connection.Addresses = new[] { args.AsString() };
                    Add<Chat>();
                    Send("Start");
                    break;
                case "frame":
                    Send("Update");
                    GUILayout.Labels.Clear();
                    GUILayout.Submitted = args.Text;
                    Send("OnGUI");
                    return JsonValue.List(GUILayout.Labels, label => label);
                case "create":
                    // A damaged session is reported to OnError.
                    var options = new ClientOptions { SavedSession = "{" };
                    if (args["ignoresErrors"].IsTrue) options.OnError = error => { };
                    var client = Connection.CreateClient(options);
                    if (args["comesBack"].IsTrue) client.StateChanged += (state, why) => Connection.CreateClient();
                    break;
                case "listen":
                    var hud = Add<Hud>();
                    hud.Listen(Connection.Client!);
                    hud.IsDestroyed = args.AsBool();
                    break;
                case "heard":
                    return JsonValue.List(Holder.Components.OfType<Hud>(), each => JsonValue.List(each.Heard, each.Summary != null));
                case "disable":
                    Send("OnDisable");
                    Connection.enabled = false;
                    break;
                default:
                    throw new ArgumentException($"no such order: {verb}");
            }
            return JsonValue.Object(("hasClient", Connection.Client != null), ("log", JsonValue.List(Debug.Logged, error => error.Message)));
        }

        private static T Add<T>() where T : MonoBehaviour, new()
        {
            Holder.Components.Add(new T { gameObject = Holder });
            return (T)Holder.Components[^1];
        }

        private static void Send(string message)
        {
            foreach (var component in Holder.Components)
            {
                component.GetType().GetMethod(message, BindingFlags.Instance | BindingFlags.NonPublic)?.Invoke(component, null);
            }
        }

        /// <summary>A script that disposes of neither its handler nor its watch.</summary>
        private sealed class Hud : MonoBehaviour
        {
            public int Heard { get; private set; }
            public View<JsonValue>? Summary { get; private set; }

            public void Listen(MilletClient me)
            {
                me.On("said", said => Heard++);
                me.Watch("chat.Channel/lobby.summary", view => Summary = view);
            }
        }
    }
}
