//! Keeps the figures of a busy machine out of the saved results.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::parallel::cores;

/// The load average needs about three minutes to forget a build.
const LOAD_WAIT_SECONDS: usize = 300;
/// Other work that ends within this time does not end a run.
const IDLE_WAIT_SECONDS: usize = 10;
/// The share of all cores that other programs may use between two runs.
const IDLE_SHARE: f64 = 0.25;
/// The unit of `/proc/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The highest load average of a quiet machine.
pub fn load_limit(cores: usize) -> f64 {
    0.5 * cores as f64
}

/// The load average of the last minute.
pub fn load() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/loadavg").context("reading /proc/loadavg")?;
    Ok(text.split(' ').next().unwrap_or_default().parse()?)
}

/// Waits for a low load average, and returns it.
pub fn wait_for_low_load() -> Result<f64> {
    let limit = load_limit(cores());
    eprintln!("waiting up to {LOAD_WAIT_SECONDS} s for a load of at most {limit}");
    first_within("the load", limit, (0..LOAD_WAIT_SECONDS).map(|_| after_a_second(load)))
}

/// Fails if other programs are at work. It is for the pause between two runs, when the load average shows the runs themselves.
pub fn check_idle() -> Result<()> {
    let busy_cores = |_| {
        let before = user_ticks()?;
        Ok((after_a_second(user_ticks)? - before) / TICKS_PER_SECOND)
    };
    let readings = (0..IDLE_WAIT_SECONDS).map(busy_cores);
    first_within("the number of cores that others use", IDLE_SHARE * cores() as f64, readings).map(drop)
}

fn first_within(what: &str, limit: f64, readings: impl IntoIterator<Item = Result<f64>>) -> Result<f64> {
    let mut last = f64::NAN;
    for reading in readings {
        last = reading?;
        if last <= limit {
            return Ok(last);
        }
    }
    bail!(
        "the machine is busy: {what} is {last}, and --save allows {limit}; stop other work, or leave out --save"
    )
}

fn after_a_second(read: fn() -> Result<f64>) -> Result<f64> {
    std::thread::sleep(Duration::from_secs(1));
    read()
}

/// The user time of all programs. The kernel's time is left out: it may still be writing a run's files.
fn user_ticks() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/stat").context("reading /proc/stat")?;
    Ok(text.split_whitespace().skip(1).take(2).map(str::parse::<f64>).sum::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_falling_load_is_waited_for_and_a_lasting_one_is_refused() {
        let wait = |loads: [f64; 3]| first_within("the load", load_limit(2), loads.map(Ok));
        assert_eq!(wait([3.0, 0.9, 0.5]).unwrap(), 0.9);
        assert!(wait([3.0, 1.1, 8.34]).unwrap_err().to_string().contains("busy: the load is 8.34"));
    }
}
