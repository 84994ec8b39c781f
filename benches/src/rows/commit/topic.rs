//! Messages through a topic to one subscriber, beside a stream of NATS JetStream.

use std::{fmt::Write as _, time::Instant};

use anyhow::{Result, ensure};
use millet::topics::Topics;

use super::{
    bank::{Bank, Hosting, reach},
    grain::{AccountService, EVENTS, number_of},
    load::{Load, wait},
};
use crate::{
    drive::{self, Cpu},
    floors::nats::{self, Nats},
    row::{Figures, Goal, Row, Side, Size},
};

/// Measures publishing and delivery.
pub const ROW: Row = Row {
    name: "commit-topic",
    work: "messages of 100 bytes are published one by one, with 1,024 waiting for their acknowledgement \
           (`publish_per_s`). Then one durable subscriber takes them all (`deliver_per_s`), and the sum of their numbers \
           is checked. `per_s` and `cpu_us` are of both together. Ours: one partition in the publishers' process; three \
           member processes sync messages and cursor before the answer. Beside it three servers of NATS JetStream: one \
           stream in files with three replicas, which acknowledges without a sync. `client_cpu_us`: its load generator",
    sides: &[Side::new("millet", topic), Side::new("NATS", stream).needs(nats::PROGRAM)],
    goals: &[Goal::at_least("per_s", 1.0).times("NATS"), Goal::at_least("publish_per_s", 1.0).times("NATS")],
    peers: &[],
    missing: &[],
};

const CALLERS: u64 = 1024;
const BYTES: usize = 100;

/// The number, and random digits: the built-in store would compress a constant filling away.
fn message(mut number: u64) -> String {
    let mut text = String::with_capacity(BYTES + 16);
    let _never_fails = write!(text, "{number} ");
    while text.len() < BYTES {
        let _never_fails = write!(text, "{:x}", drive::draw(&mut number, u64::MAX));
    }
    text.truncate(BYTES);
    text
}

fn sum_up_to(count: u64) -> u64 {
    count * (count + 1) / 2
}

fn topic(size: Size) -> Result<Figures> {
    Bank::run(Hosting::WithTopic, move |bank| {
        let events = bank.node.topic(&EVENTS);
        let load = Load::new(move |number| {
            let events = events.clone();
            async move { Ok(events.publish("", &message(number)).await.map(drop)?) }
        });
        bank.add_to_all(1, 0)?;
        load.run(size.callers(CALLERS), size.time() / 5)?;
        let publish =
            Cost::of(&bank.pids(), || Ok(load.run(size.callers(CALLERS), size.time())?.len() as u64))?;
        ensure!(load.failed() == 0, "{} of {} messages were refused", load.failed(), load.made());
        let deliver = Cost::of(&bank.pids(), || {
            wait(async { bank.node.get::<AccountService>(0).follow().await })?;
            reach("the subscriber's sum", sum_up_to(load.made()), || Ok(bank.add_to_all(1, 0)?[0]))?;
            Ok(load.made())
        })?;
        Ok(figures(&publish, &deliver, size))
    })
}

fn stream(size: Size) -> Result<Figures> {
    let nats = Nats::start()?;
    let (mut publisher, mut count, client) = (nats.publisher()?, 0, Cpu::start(&[])?);
    let mut publish_for = |time| {
        let (start, first) = (Instant::now(), count + 1);
        let numbers = (first..).take_while(|number| *number == first || start.elapsed() < time);
        publisher.publish(size.callers(CALLERS), numbers.inspect(|number| count = *number).map(message))?;
        anyhow::Ok(count + 1 - first)
    };
    publish_for(size.time() / 5)?;
    let publish = Cost::of(&nats.pids(), || publish_for(size.time()))?;
    let (mut consumer, mut sum) = (nats.consumer()?, 0);
    let deliver =
        Cost::of(&nats.pids(), || consumer.consume(count, |text| sum += number_of(text)).map(|()| count))?;
    ensure!(sum == sum_up_to(count), "the consumer's sum is {sum} after {count} messages");
    let mut figures = figures(&publish, &deliver, size);
    figures.push(("client_cpu_us", client.us()? / count as f64));
    Ok(figures)
}

/// What one message takes.
struct Cost {
    seconds: f64,
    cpu_us: f64,
}

impl Cost {
    /// Measures work that returns its number of messages.
    fn of(others: &[u32], work: impl FnOnce() -> Result<u64>) -> Result<Self> {
        let (cpu, start) = (Cpu::start(others)?, Instant::now());
        let count = work()? as f64;
        Ok(Self { seconds: start.elapsed().as_secs_f64() / count, cpu_us: cpu.us()? / count })
    }
}

fn figures(publish: &Cost, deliver: &Cost, size: Size) -> Figures {
    vec![
        ("per_s", 1.0 / (publish.seconds + deliver.seconds)),
        ("publish_per_s", 1.0 / publish.seconds),
        ("deliver_per_s", 1.0 / deliver.seconds),
        ("cpu_us", publish.cpu_us + deliver.cpu_us),
        ("callers", size.callers(CALLERS) as f64),
    ]
}
