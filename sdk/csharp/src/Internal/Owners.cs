#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;

    /// <summary>Ends handlers and views with the engine's object whose method they call.</summary>
    internal sealed class Owners
    {
        private readonly Dictionary<IDisposable, object> owners = new();
        private readonly List<IDisposable> ended = new();
        private readonly Func<object, bool>? isDestroyed;

        public Owners(Func<object, bool>? isDestroyed) => this.isDestroyed = isDestroyed;

        public void Add(IDisposable owned, Delegate? callback)
        {
            if (isDestroyed != null && callback?.Target is { } owner) owners[owned] = owner;
        }

        public void Remove(IDisposable owned) => owners.Remove(owned);

        public void Poll()
        {
            foreach (var (owned, owner) in owners)
            {
                if (isDestroyed!(owner)) ended.Add(owned);
            }
            foreach (var owned in ended) owned.Dispose();
            ended.Clear();
        }
    }
}
