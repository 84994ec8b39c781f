#nullable enable

namespace Millet
{
    using System;
    using Millet.Internal;

    /// <summary>A value that a grain shows. It changes during polls, until it is disposed.</summary>
    public sealed class View<T> : IDisposable
    {
        private readonly Loop loop;
        private readonly Watches watches;
        private readonly Func<JsonValue, T> read;
        private readonly Action<View<T>>? changed;
        private ViewState shown;
        private bool isCurrent;
        private volatile bool isDisposed;

        internal View(Loop loop, Watches watches, string name, Func<JsonValue, T> read, Action<View<T>>? changed)
        {
            (this.loop, this.watches, Name, this.read, this.changed) = (loop, watches, name, read, changed);
            watches.Subscribe(name, Show);
            loop.Owners.Add(this, changed);
        }

        /// <summary><c>Interface.method</c> or <c>Interface/key.method</c>.</summary>
        public string Name { get; }

        /// <summary>The newest value that has come, or the type's default. Do not change it: later values share its parts.</summary>
        public T? Value { get; private set; }

        /// <summary>Whether there is a value, current or not.</summary>
        public bool HasValue { get; private set; }

        /// <summary>False until the first value comes, and from the end of a connection until the next brings the value.</summary>
        public bool IsCurrent => isCurrent && !isDisposed;

        /// <summary>Why no value comes, such as <c>not_in_room</c>.</summary>
        public MilletException? Error { get; private set; }

        /// <summary>Stops watching.</summary>
        public void Dispose()
        {
            lock (loop.Gate)
            {
                if (!isDisposed) watches.Unsubscribe(Name, Show);
                loop.Owners.Remove(this);
                isDisposed = true;
            }
        }

        private void Show(ViewState state)
        {
            if (isDisposed || (state.Value, state.IsCurrent, state.Error) == (shown.Value, IsCurrent, Error)) return;
            try
            {
                if (state.Value != shown.Value) Value = state.Value == null ? default : read(state.Value);
                (shown, HasValue, isCurrent, Error) = (state, state.Value != null, state.IsCurrent, state.Error);
            }
            catch (Exception error)
            {
                (isCurrent, Error) = (false, watches.ReportUnreadable(Name, error));
            }
            changed?.Invoke(this);
        }
    }
}
