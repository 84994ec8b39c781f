#nullable enable

namespace Millet.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Text;

    /// <summary>The game's requests until their answers: order, deadlines, limits, and what is sent again.</summary>
    internal sealed class Calls
    {
        /// <summary>Requests on the wire. A gateway stops reading only beyond this, so it still hears pings.</summary>
        private const int MaxSent = 32;
        private const int MaxSentBytes = 96 * 1024;
        /// <summary>Requests without an answer. More fail with <c>too_many_calls</c>.</summary>
        private const int MaxOpen = 4096;

        /// <summary>In the order in which they were made.</summary>
        private readonly List<Call> open = new();
        /// <summary>Those on the wire. One that expires there counts until the gateway has answered.</summary>
        private readonly List<Call> sent = new();
        /// <summary>Grains whose later requests wait, so that a repeat keeps its place.</summary>
        private readonly HashSet<string> held = new();
        private readonly Repeats repeats = new();
        private readonly Loop loop;
        private MilletException? end;

        public Calls(Loop loop) => this.loop = loop;

        /// <summary>Where requests leave. Without a link they wait.</summary>
        public Link? Link { get; set; }

        public bool IsQuiet => sent.Count == 0;

        public void Add(Call call)
        {
            open.RemoveAll(other => other.IsSettled);
            var refusal = end ?? call.Check();
            if (open.Count >= MaxOpen) refusal ??= new("too_many_calls", $"{MaxOpen} requests wait for their answers");
            if (refusal != null) Settle(call, refusal);
            else open.Add(call);
            Pump();
        }

        public void Poll()
        {
            var now = loop.Now;
            foreach (var call in open)
            {
                if (now >= call.Deadline) Expire(call);
            }
            open.RemoveAll(call => call.IsSettled);
            Pump();
        }

        /// <summary>Fails all that are not on the wire, and all later ones.</summary>
        public void Close(MilletException why)
        {
            (end, Link) = (why.With(Ran.No), null);
            foreach (var call in open.Where(call => call.Link == null)) Settle(call, end);
        }

        /// <summary>Sends what may be sent.</summary>
        private void Pump()
        {
            // Nothing overtakes a request on an older link: its farewell may still hand the request back (E24).
            if (Link is not { End: null } link || (sent.Count > 0 && sent[0].Link != link)) return;
            if (open.Count == 0 || link.CheckDoubt()) return;
            var now = loop.Now;
            held.Clear();
            foreach (var call in open)
            {
                if (sent.Count >= MaxSent) return;
                var grain = call.GrainOn(link);
                if (call.IsSettled || held.Contains(grain)) continue;
                if (call.Link == null && call.RepeatAt <= now)
                {
                    if (sent.Sum(other => other.Body.Length) + call.Body.Length > MaxSentBytes) return;
                    Offer(call, link, now);
                }
                if (call.MayRepeat && (call.RepeatAt > now || call.Mark is not (null or "read"))) held.Add(grain);
            }
        }

        /// <summary>Sends a request whose turn has come, lets it wait, or fails it.</summary>
        private void Offer(Call call, Link link, double now)
        {
            const string NotRepeatable = "an id needs a login, and a method that the gateway knows as once or idempotent";
            var mark = call.MarkOn(link);
            var takesId = mark != null && (call.Doubts == 0 || mark == call.Mark);
            // A late first try would undo the requests that follow. On one link, the gateway sees to that.
            var mayStillStart = mark == "idempotent" && call.LostOn != null && call.LostOn != link;
            call.LostOn = null;
            if (now >= call.Deadline) Expire(call);
            else if (call.IsBinary && !link.TakesBinary) Settle(call, new("bad_request", "the gateway takes only JSON"));
            else if (call.Id != null && !takesId) Settle(call, new("not_repeatable", NotRepeatable));
            else if (mayStillStart) call.RepeatAt = now + Repeats.SettledMs;
            else if (call.Failures > 0 && !repeats.TryPay(now)) Pause(call);
            else Send(call, link, mark, now);
        }

        private void Send(Call call, Link link, string? mark, double now)
        {
            var id = call.Id ?? (mark != null && call.MayRepeat ? Encoding.UTF8.GetBytes($"{Guid.NewGuid():N}") : null);
            if (!call.HasRoom(id)) id = null;
            (call.Link, call.Mark) = (link, id == null ? null : mark);
            // A read holds nothing back. Its repeat must not see what a later request has changed.
            foreach (var other in sent)
            {
                if (call.Mark != "read" && other.GrainOn(link) == call.GrainOn(link)) other.Mark = null;
            }
            sent.Add(call);
            link.Request(call.Route, call.Body, id, call.IsBinary, (failure, body) =>
            {
                call.Link = null;
                sent.Remove(call);
                if (failure?.Ran == Ran.Unknown) (call.Id, call.Doubts, call.LostOn) = (id, call.Doubts + 1, link);
                var isHandedBack = link.End?.Ran == Ran.No && end == null;
                if (!isHandedBack) Answered(call, loop.Now - now, failure, body);
            });
        }

        private void Answered(Call call, double tookMs, MilletException? failure, byte[] body)
        {
            if (failure?.Error is null or "refused") repeats.Answered(call.Failures > 0);
            var mayRepeat = call.Mark != null && call.MayRepeat && end == null;
            if (failure != null && mayRepeat && Repeats.IsPassing(failure, call.Doubts, tookMs)) Pause(call);
            else Settle(call, failure, body);
        }

        private void Pause(Call call) => call.RepeatAt = loop.Now + Repeats.PauseMs(++call.Failures, loop.Jitter());

        private void Expire(Call call) =>
            Settle(call, new("deadline", $"{call.Name} has no answer within its timeout", call.Link == null ? Ran.No : Ran.Unknown));

        private void Settle(Call call, MilletException? failure, byte[]? body = null)
        {
            if (call.IsSettled) return;
            (call.IsSettled, call.MayRepeat) = (true, false);
            // Each request throws a copy, for a stack trace of its own.
            failure = call.Doubts > 0 && failure?.Ran == Ran.No
                ? failure.With(Ran.Unknown, "an earlier try may have run; then: ")
                : failure?.With(failure.Ran);
            loop.Post(() => call.Answer(failure, body ?? Array.Empty<byte>()));
        }
    }
}
