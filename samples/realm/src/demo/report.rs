//! What the demo prints: a line a second while it runs, and the report at the end.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use serde::Serialize;

use super::{bots::Bots, cluster::Heard, readback::Read};
use crate::noticed::Noticed;

/// The live table.
pub struct Table {
    bots: Arc<Bots>,
    heard: Arc<Mutex<Heard>>,
    next: Duration,
    begin: Duration,
    checked: Arc<Checked>,
}

/// Ledgers looked at while the bots play.
#[derive(Default)]
struct Checked {
    whole: AtomicU64,
    broken: AtomicU64,
}

/// A longer wait for an answer is worth a line.
const SLOW: Duration = Duration::from_secs(1);

/// Ledgers looked at in a second.
const CHECKS: u64 = 5;

/// What the columns mean, and their names.
const HEAD: &str = "
An action is a call that changes a player. 99% of a second's calls took at most its \"slow\" time.
An unsure call got no answer, so it may have run. Each second, some players' stored actions are checked.

  sec   calls/s  actions/s    typical       slow  waiting  grains per node       unsure  failed  stored actions";

/// The last column. Only a lost or doubled action breaks the guarantee; a failed call does not.
fn verdict(whole: u64, broken: u64, database: Noticed) -> String {
    if database.losses > 0 {
        "BROKEN: the database has lost commits".into()
    } else if broken > 0 {
        format!("BROKEN: {broken} checks found a lost or doubled action")
    } else if whole == 0 {
        "not checked yet".into()
    } else if database.has_failed() {
        format!("right in {whole} checks; the database has had a fault")
    } else {
        format!("right in {whole} checks")
    }
}

impl Table {
    /// Prints the head.
    pub fn start(bots: &Arc<Bots>, heard: Arc<Mutex<Heard>>) -> Self {
        println!("{HEAD}");
        let now = bots.now();
        bots.accounts.lock().turn_second();
        Self {
            bots: bots.clone(),
            heard,
            next: now + Duration::from_secs(1),
            begin: now,
            checked: Arc::default(),
        }
    }

    /// Prints lines until `end` (driver's clock).
    pub(crate) async fn until(&mut self, end: Duration) {
        while self.next <= end {
            self.line().await;
        }
        tokio::time::sleep(end.saturating_sub(self.bots.now())).await;
    }

    /// Prints lines while something else is done.
    pub(crate) async fn meanwhile<T>(&mut self, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                () = self.line() => {}
            }
        }
    }

    /// Waits for the next full second and prints its line. Cancel safe: a line is printed or still due.
    pub(crate) async fn line(&mut self) {
        tokio::time::sleep(self.next.saturating_sub(self.bots.now())).await;
        let sec = (self.next - self.begin).as_secs();
        self.next += Duration::from_secs(1);
        let (t, p50, p99) = self.bots.accounts.lock().turn_second();
        for n in 0..CHECKS {
            let (bots, checked) = (self.bots.clone(), self.checked.clone());
            // Strides through all players, a few a second.
            let player = (sec * CHECKS + n).wrapping_mul(7919) % bots.players;
            tokio::spawn(async move {
                match super::readback::spot_check(&bots, player).await {
                    Some(true) => checked.whole.fetch_add(1, Ordering::Relaxed),
                    Some(false) => checked.broken.fetch_add(1, Ordering::Relaxed),
                    None => 0,
                };
            });
        }
        let (whole, broken) =
            (self.checked.whole.load(Ordering::Relaxed), self.checked.broken.load(Ordering::Relaxed));
        let h = self.heard.lock();
        let verdict = verdict(whole, broken, h.database);
        let grains: Vec<String> = (0..h.ready.len())
            .map(|i| if h.ready[i] { h.activations[i].to_string() } else { "down".into() })
            .collect();
        let waiting = self.bots.in_flight.load(Ordering::Relaxed);
        println!(
            "{sec:>5} {:>9} {:>10} {:>10} {:>10} {waiting:>8}  {:<20} {:>7} {:>7}  {verdict}",
            t.calls,
            t.deeds,
            millis(p50),
            millis(p99),
            grains.join(" "),
            t.unknown,
            t.errors,
        );
    }

    /// Prints a remark between two lines.
    pub fn say(&self, what: String) {
        println!("      -- {what}");
    }
}

fn millis(us: u64) -> String {
    format!("{:.1} ms", us as f64 / 1000.0)
}

fn read_back(read: &Read) -> String {
    let verdict = if read.lost + read.doubled > 0 || read.gold_off != 0 {
        "BROKEN"
    } else if read.unread > 0 {
        "it holds for those that answered, and the others are not checked"
    } else {
        "every confirmed action is there exactly once, no other more than once, no gold made or lost"
    };
    format!("read back: {} players and {} guilds; guarantee: {verdict}", read.players, read.guilds)
}

/// The result; its fields are the JSON line.
#[derive(Serialize, Default, Debug)]
pub struct Report {
    pub nodes: u64,
    pub players: u64,
    pub victim_led: bool,
    pub deeds_per_s: f64,
    pub calls: u64,
    pub acknowledged: u64,
    pub unknown: u64,
    pub errors: u64,
    pub lost: u64,
    pub doubled: u64,
    pub lease_expiry_ms: Option<u64>,
    pub failover_ms_p50: Option<u64>,
    pub failover_ms_p99: Option<u64>,
    pub failover_ms_max: Option<u64>,
    pub survivor_errors: u64,
    pub survivor_p99_ms: f64,
    pub p50_us: u64,
    pub p99_us: u64,
    /// The longest wait for an answer.
    pub slowest_ms: u64,
    pub ready_ms: u64,
    /// With `--store`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<Noticed>,
    #[serde(skip)]
    remarks: Vec<String>,
    /// The line on what was read back.
    #[serde(skip)]
    read_back: String,
    /// Grains of the lost node that have not answered since.
    #[serde(skip)]
    still_away: usize,
    /// Those of `survivor_errors` that a slow machine explains.
    #[serde(skip)]
    timeouts: u64,
    /// The part of `lost` that did not answer at the end, so that nothing is known of it.
    #[serde(skip)]
    unread: u64,
}

impl Report {
    #[expect(clippy::too_many_arguments, reason = "a report gathers everything once")]
    pub fn new(
        nodes: u64,
        players: u64,
        ready_ms: u64,
        deeds_per_s: f64,
        bots: &Bots,
        read: &Read,
        victim_led: bool,
        expiry: Option<u64>,
    ) -> Self {
        let a = bots.accounts.lock();
        let failover = a.failover_ms();
        let at = |q: f64| {
            let last = failover.len().checked_sub(1)?;
            failover.get((last as f64 * q).ceil() as usize).copied()
        };
        let (p50_us, p99_us, survivors_us) = a.latencies();
        let mut remarks: Vec<String> = a.samples.clone();
        let skipped = bots.skipped.load(Ordering::Relaxed);
        for (n, what) in [
            (skipped, "calls were not issued: too many waiting"),
            (read.unread, "grains could not be read back"),
            (a.still_away() as u64, "grains of the victim have not answered since"),
        ] {
            if n > 0 {
                remarks.push(format!("{n} {what}"));
            }
        }
        let (slowest, which) = a.slowest();
        if slowest > SLOW {
            remarks.push(format!("the slowest took {} ms: {which}", slowest.as_millis()));
        }
        // What cannot be read back counts as lost, gold that vanished too; gold that appeared as doubled.
        let vanished = u64::from(read.gold_off < 0);
        if read.gold_off != 0 {
            remarks.push(format!("the guilds' gold is off by {}", read.gold_off));
        }
        Self {
            nodes,
            players,
            victim_led,
            deeds_per_s: deeds_per_s.round(),
            calls: a.total.calls,
            acknowledged: a.total.acknowledged,
            unknown: a.total.unknown,
            errors: a.total.errors,
            lost: read.lost + read.unread + vanished,
            doubled: read.doubled + u64::from(read.gold_off > 0),
            lease_expiry_ms: expiry,
            failover_ms_p50: at(0.5),
            failover_ms_p99: at(0.99),
            failover_ms_max: at(1.0),
            survivor_errors: a.survivor_errors,
            survivor_p99_ms: survivors_us as f64 / 1000.0,
            p50_us,
            p99_us,
            slowest_ms: slowest.as_millis() as u64,
            ready_ms,
            database: None,
            remarks,
            read_back: read_back(read),
            still_away: a.still_away(),
            timeouts: a.timeouts,
            unread: read.unread,
        }
    }

    /// Whether a deed is lost or doubled, or a call has failed that no fault explains.
    pub fn has_failed(&self) -> bool {
        let database = self.database.unwrap_or_default();
        let errors = if database.has_failed() { database.losses } else { self.survivor_errors };
        self.lost + self.doubled + errors != 0
    }

    /// Whether time-outs are all that went wrong.
    fn is_only_slow(&self) -> bool {
        let is_sound = self.lost + self.doubled == 0 && !self.database.unwrap_or_default().has_failed();
        is_sound && self.timeouts > 0 && self.timeouts == self.survivor_errors
    }

    /// The sentence on time-outs, unless a fault of the database explains them.
    fn slowness(&self) -> Option<String> {
        (self.timeouts > 0 && !self.database.unwrap_or_default().has_failed()).then(|| {
            format!(
                "This machine was too slow for the load, so {} calls timed out; try fewer --players, or a lower --rate.",
                self.timeouts
            )
        })
    }

    /// A few lines for a newcomer, or the full report if more than time-outs went wrong.
    pub fn ending(&self, is_graceful: bool) -> String {
        if self.has_failed() && !self.is_only_slow() {
            return self.full() + "FAILED. Run again with --keep to keep the nodes' logs.\n";
        }
        let Self { players, calls, acknowledged, .. } = self;
        let mut lines =
            vec![format!("\n{players} players made {calls} calls, and {acknowledged} were answered.")];
        match (self.failover_ms_max, self.still_away) {
            (None, 0) => {}
            _ if is_graceful => lines.push("One node shut down gracefully.".to_owned()),
            (Some(ms), 0) => lines.push(format!(
                "One node was killed. All its grains answered again within {:.1} s.",
                ms.div_ceil(100) as f64 / 10.0
            )),
            (_, away) => lines
                .push(format!("One node was killed. {away} of its grains did not answer again under load.")),
        }
        lines.extend(self.database.unwrap_or_default().lines());
        let interrupted = (calls - acknowledged).saturating_sub(self.slowness().map_or(0, |_| self.timeouts));
        if interrupted > 0 {
            lines.push(format!(
                "That interrupted {interrupted} of the calls, as expected; --verbose shows examples."
            ));
        }
        lines.extend(self.slowness());
        lines.push("Every confirmed action is stored exactly once: lost 0, doubled 0.\n".to_owned());
        lines.join("\n")
    }

    /// All figures, with examples of the calls that failed.
    pub fn full(&self) -> String {
        let mut lines = vec![self.read_back.clone()];
        lines.extend(self.remarks.iter().map(|remark| format!("  {remark}")));
        lines.push(format!(
            "{} calls: {} acknowledged, {} unknown, {} errors ({} on survivors); {:.0} actions/s; p50 {}, p99 {}",
            self.calls,
            self.acknowledged,
            self.unknown,
            self.errors,
            self.survivor_errors,
            self.deeds_per_s,
            millis(self.p50_us),
            millis(self.p99_us)
        ));
        if let (Some(p50), Some(p99), Some(max)) =
            (self.failover_ms_p50, self.failover_ms_p99, self.failover_ms_max)
        {
            let expiry = self.lease_expiry_ms.map_or("not seen".into(), |ms| format!("{ms} ms"));
            lines.push(format!(
                "lease expiry {expiry}; failover p50 {p50} ms, p99 {p99} ms, max {max} ms; survivors' p99 {:.1} ms",
                self.survivor_p99_ms
            ));
        }
        lines.extend(self.database.unwrap_or_default().lines());
        lines.extend(self.slowness());
        let unread = if self.unread > 0 { format!(", not checked {}", self.unread) } else { String::new() };
        lines.push(format!("lost {}, doubled {}{unread}\n", self.lost - self.unread, self.doubled));
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = "victim: realm.Player/7 via node 2: the connection broke";

    fn killed() -> Report {
        Report {
            players: 10,
            calls: 500,
            acknowledged: 480,
            failover_ms_max: Some(2910),
            remarks: vec![SAMPLE.to_owned()],
            ..Report::default()
        }
    }

    #[test]
    fn a_good_run_ends_without_the_failed_calls() {
        let expected = "
10 players made 500 calls, and 480 were answered.
One node was killed. All its grains answered again within 3.0 s.
That interrupted 20 of the calls, as expected; --verbose shows examples.
Every confirmed action is stored exactly once: lost 0, doubled 0.
";
        assert_eq!(killed().ending(false), expected);
        assert!(killed().full().contains(SAMPLE));
    }

    #[test]
    fn the_ending_claims_only_what_happened() {
        assert!(!killed().ending(true).contains("killed"));
        assert!(!Report::default().ending(false).contains("node"));
        assert!(Report { still_away: 2, ..killed() }.ending(false).contains("2 of its grains did not"));
    }

    #[test]
    fn a_slow_machine_gets_one_sentence_and_no_alarm() {
        let slow = Report { survivor_errors: 15, timeouts: 15, ..killed() };
        let expected = "
That interrupted 5 of the calls, as expected; --verbose shows examples.
This machine was too slow for the load, so 15 calls timed out; try fewer --players, or a lower --rate.
Every confirmed action is stored exactly once: lost 0, doubled 0.
";
        assert!(slow.ending(false).ends_with(expected), "{}", slow.ending(false));
        assert!(slow.has_failed(), "scripts still learn of it by the exit code");
    }

    #[test]
    fn only_a_lost_or_doubled_action_is_called_broken() {
        assert_eq!(verdict(0, 0, Noticed::default()), "not checked yet");
        assert_eq!(verdict(5, 0, Noticed::default()), "right in 5 checks");
        assert!(verdict(5, 1, Noticed::default()).starts_with("BROKEN"));
        assert!(read_back(&Read { lost: 1, unread: 3, ..Read::default() }).ends_with("BROKEN"));
        assert!(read_back(&Read { unread: 3, ..Read::default() }).ends_with("not checked"));
        let unread = Report { lost: 3, unread: 3, ..killed() };
        assert!(unread.full().ends_with("lost 0, doubled 0, not checked 3\n"));
    }

    #[test]
    fn a_failed_run_shows_its_lines() {
        for report in [
            Report { lost: 1, ..killed() },
            Report { doubled: 1, ..killed() },
            Report { survivor_errors: 1, ..killed() },
            Report { survivor_errors: 2, timeouts: 1, ..killed() },
            Report { lost: 1, survivor_errors: 1, timeouts: 1, ..killed() },
            Report { database: Some(Noticed { losses: 1, ..Noticed::default() }), ..killed() },
        ] {
            let ending = report.ending(false);
            assert!(ending.contains(SAMPLE) && ending.contains("FAILED"), "{ending}");
        }
    }
}
