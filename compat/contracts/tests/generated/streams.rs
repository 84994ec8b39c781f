//! Streams as typed callers in the cluster read them.

use std::time::Duration;

use millet::{
    prelude::*,
    stream::{News, Next, Page},
    testing::Cluster,
};
use tokio::time::{Instant, timeout};

pub struct Log {
    lines: Persistent<Vec<String>>,
    news: News,
}

#[millet::grain(name = "game.Log", key = int)]
impl Log {
    async fn append(&mut self, line: String) {
        self.lines.push(line);
        self.news.announce();
    }

    /// All lines from number `from` on, and then each new one.
    #[stream]
    #[outside]
    async fn follow(&self, from: usize) -> Page<String, log::FollowArgs> {
        let lines: Vec<_> = self.lines.iter().skip(from).take(100).cloned().collect();
        match lines.len() {
            0 => Page::wait(&self.news),
            count => Page::more(lines, log::FollowArgs { from: from + count }),
        }
    }
}

impl Grain for Log {
    type Service = LogService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { lines: c.state("lines"), news: News::default() }
    }
    millet::states!(lines);
}

#[tokio::test(start_paused = true)]
async fn a_stream_has_every_item_once_through_a_crash_and_a_leave() {
    let mut cluster = Cluster::start(3, |node| node.grain::<Log>()).await.unwrap();
    let caller = cluster.add_caller().await.unwrap();
    let log = cluster.node(caller).get::<LogService>(1);
    for n in 0..150 {
        log.append(n.to_string()).await.unwrap();
    }
    let mut reader = log.follow(0);
    for n in 0..150 {
        assert_eq!(reader.next().await, Some(Ok(n.to_string())));
    }
    for how in ["crash", "leave"] {
        assert!(timeout(Duration::from_secs(1), reader.next()).await.is_err(), "a call waits at the host");
        let host = cluster.node_of::<LogService>(1).await.unwrap();
        match how {
            "crash" => cluster.crash(host),
            _ => drop(cluster.leave(host).await),
        }
        assert!(timeout(Duration::from_secs(60), reader.next()).await.is_err(), "no item, and no error");
        log.append(how.into()).await.unwrap();
        assert_eq!(reader.next().await, Some(Ok(how.into())));
    }
}

/// The times are those of the test's own clock, which moves only when all tasks wait.
#[tokio::test(start_paused = true)]
async fn an_idle_reader_holds_no_turn_does_not_poll_and_hears_news_at_once() {
    let cluster = Cluster::start(1, |node| node.grain::<Log>()).await.unwrap();
    let log = cluster.get::<LogService>(1);
    log.append("old".into()).await.unwrap();
    let start = Instant::now();
    let page = log.call::<log::Follow>(log::FollowArgs { from: 1 }).await.unwrap();
    assert!(matches!(page.next, Next::Again) && start.elapsed().as_secs() == 2);

    let mut reader = log.follow(1);
    assert!(timeout(Duration::from_millis(510), reader.next()).await.is_err());
    let start = Instant::now();
    log.append("new".into()).await.unwrap();
    assert_eq!(reader.next().await, Some(Ok("new".into())));
    assert!(start.elapsed() < Duration::from_millis(50), "{:?}", start.elapsed());
}
