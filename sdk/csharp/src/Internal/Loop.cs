#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Diagnostics;
    using System.Threading;
    using System.Threading.Tasks;

    /// <summary>
    /// What the parts of a client share: the time, and the queue of callbacks. The game's code runs only from this queue,
    /// so it never finds a part in the middle of a change. It runs without the lock, so it may wait for the game's threads.
    /// </summary>
    internal sealed class Loop
    {
        private readonly Queue<(Action Run, bool IsLocked)> callbacks = new();
        /// <summary>The tasks of handlers that have not ended.</summary>
        private readonly List<(Task Task, bool IsConfirmed)> running = new();
        private readonly Stopwatch clock = Stopwatch.StartNew();
        // Mono seeds from the clock, which clients that start together would share.
        private readonly Random random = new(Guid.NewGuid().GetHashCode());
        private readonly Action<Exception> onError;
        private DateTime startedAt = DateTime.UtcNow;
        private double sleptMs;

        public Loop(ClientOptions options) => (onError, Owners) = (options.OnError, new Owners(options.IsDestroyed));

        public Owners Owners { get; }

        /// <summary>Every public method that uses the client's parts holds this lock. A poll holds it exactly once.</summary>
        public object Gate { get; } = new();

        /// <summary>Milliseconds since the start. It never goes back, and counts a device's sleep.</summary>
        public double Now
        {
            get
            {
                var (elapsed, before) = (clock.Elapsed, startedAt);
                startedAt = DateTime.UtcNow - elapsed;
                // A stopwatch may stand still during a sleep, which shows as a jump of the wall clock.
                if ((startedAt - before).TotalMilliseconds is > 1000 and var jump) sleptMs += jump;
                return elapsed.TotalMilliseconds + sleptMs;
            }
        }

        public static double Limit(TimeSpan timeout) =>
            timeout == Timeout.InfiniteTimeSpan ? double.PositiveInfinity : timeout.TotalMilliseconds;

        public double Jitter() => random.NextDouble();

        /// <summary>Queues code of the game. A callback may call this too.</summary>
        public void Post(Action callback)
        {
            lock (Gate) callbacks.Enqueue((callback, false));
        }

        /// <summary>Queues code that uses the client's parts, and calls the game through <see cref="Unlocked"/>.</summary>
        public void PostLocked(Action callback) => callbacks.Enqueue((callback, true));

        /// <summary>Runs code of the game during a poll. Other threads may do meanwhile what that code could do itself.</summary>
        public void Unlocked(Action callback)
        {
            Monitor.Exit(Gate);
            try
            {
                callback();
            }
            finally
            {
                Monitor.Enter(Gate);
            }
        }

        /// <summary>Posts a call of each handler of a C# event.</summary>
        public void Raise<T>(T? handlers, Action<T> call) where T : Delegate
        {
            foreach (var handler in handlers?.GetInvocationList() ?? Array.Empty<Delegate>()) Post(() => call((T)handler));
        }

        public void Report(Exception error) => Post(() =>
        {
            try
            {
                onError(error);
            }
            catch (Exception another)
            {
                Console.Error.WriteLine(another);
            }
        });

        /// <summary>Reports the task's failure, when it has one. For a confirmed push, asking for a retry is none.</summary>
        public void Observe(Task task, bool isConfirmed)
        {
            if (task.Status != TaskStatus.RanToCompletion) running.Add((task, isConfirmed));
        }

        public void Poll()
        {
            for (var at = 0; at < running.Count; at++)
            {
                if (!running[at].Task.IsCompleted) continue;
                try
                {
                    // A canceled task, as after a timeout of HttpClient, shows its exception only this way.
                    running[at].Task.GetAwaiter().GetResult();
                }
                catch (Exception error)
                {
                    if (error is not RetryLaterException || !running[at].IsConfirmed) Report(error);
                }
                running.RemoveAt(at--);
            }
            RunCallbacks();
        }

        /// <summary>Those that they post wait, so a loop of requests that fail at once cannot freeze the game.</summary>
        public void RunCallbacks()
        {
            for (var left = callbacks.Count; left > 0; left--)
            {
                try
                {
                    var (run, isLocked) = callbacks.Dequeue();
                    if (isLocked) run();
                    else Unlocked(run);
                }
                catch (Exception error)
                {
                    Report(error);
                }
            }
        }
    }
}
