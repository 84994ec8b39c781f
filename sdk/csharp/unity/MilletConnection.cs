#if UNITY_5_3_OR_NEWER
#nullable enable

namespace Millet
{
    using System;
    using UnityEngine;

    /// <summary>
    /// Owns a client, and polls it in every frame before the game's scripts. Disposes of it when the component is
    /// disabled or destroyed. Use it on Unity's main thread.
    /// </summary>
    [AddComponentMenu("Millet/Millet Connection")]
    [DefaultExecutionOrder(-100)]
    public sealed class MilletConnection : MonoBehaviour
    {
        [SerializeField]
        [Tooltip("The gateways to try, in order: ws://HOST:PORT or wss://HOST:PORT")]
        private string[] addresses = { "ws://127.0.0.1:7403" };
        private bool isDisabling;

        /// <summary>The gateways that the next client tries, in order.</summary>
        public string[] Addresses { get => addresses; set => addresses = value; }

        /// <summary>The last result of <see cref="CreateClient"/>. Null before that, and once the component was disabled.</summary>
        public MilletClient? Client { get; private set; }

        /// <summary>
        /// Makes a client, which does not connect yet, and disposes of the one before. Errors go to Unity's console,
        /// unless the options have their own <see cref="ClientOptions.OnError"/>. A handler or a watch that is a
        /// script's method ends when that script is destroyed.
        /// </summary>
        /// <exception cref="InvalidOperationException">The component is disabled, or its object is inactive.</exception>
        public MilletClient CreateClient(ClientOptions? options = null)
        {
            // isActiveAndEnabled would refuse a call from another script's Awake.
            if (isDisabling || !enabled || !gameObject.activeInHierarchy)
            {
                throw new InvalidOperationException("nothing would poll the client; enable the MilletConnection and its object");
            }
            options = options?.Copy() ?? new ClientOptions();
            if (options.OnError == ClientOptions.StandardError) options.OnError = error => Debug.LogException(error, this);
            // Unity's own comparison makes a destroyed object equal to null.
            options.IsDestroyed = owner => owner is UnityEngine.Object known && known == null;
            var client = new MilletClient(addresses, options);
            Replace(client);
            return client;
        }

        private void Update() => Client?.Poll();

        // Unlike OnDestroy, this also runs before the editor reloads scripts.
        private void OnDisable()
        {
            isDisabling = true;
            Replace(null);
            isDisabling = false;
        }

        private void Replace(MilletClient? client)
        {
            // Dispose comes last: it runs handlers, which may make another client.
            var former = Client;
            Client = client;
            former?.Dispose();
        }
    }
}
#endif
