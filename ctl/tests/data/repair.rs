//! Repairs by the real `milletctl` on real nodes, on both stores: jobs, the rename of a type, and whole grains that go back.

use std::{fs, net::SocketAddr, sync::atomic::Ordering};

use millet::{
    NodeBuilder, PagedTable, core::store::Token, counters::CounterCtx as _, prelude::*, testing::grain_id,
};
use millet_proto::admin::{RenameTypeRequest, data_service_client::DataServiceClient};
use millet_test_postgres::Server;
use millet_testkit::{ran_in_own_process, until_async, until_ok};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::{
    commands::{LIMIT, Realm},
    hero::{HAS_HISTORY, Hero, HeroService, IS_SHARDED, NEWS},
};
use crate::support::program;

/// A hero in the next build.
struct Knight {
    born: Persistent<bool>,
    gold: Persistent<u64>,
    bag: PagedTable<u64, String>,
    receipts: Persistent<u64>,
    pin: Persistent<u64>,
}

impl Grain for Knight {
    type Service = KnightService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        let (receipts, pin) = (c.state::<u64>("receipts").never_restored(), c.state::<u64>("pin").secret());
        Self { born: c.state("born"), gold: c.state("gold"), bag: c.paged_table("bag"), receipts, pin }
    }
    millet::states!(born, gold, bag, receipts, pin);
}

#[millet::grain(name = "game.Knight", key = int)]
impl Knight {
    async fn pay(&mut self, _ctx: &Ctx<Self>, gold: u64) {
        *self.gold -= gold;
    }

    async fn bill_hero(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<HeroService>(1).pay(1)
    }

    #[once(order)]
    async fn buy(&mut self, _ctx: &Ctx<Self>, order: u64) -> Result<(), PlatformError> {
        (*self.gold, *self.receipts, *self.pin) = (*self.gold + 100, *self.receipts + 1, 4711 + order);
        self.bag.insert(order, "sword".into()).await.map(drop)
    }

    async fn read(&self, _ctx: &Ctx<Self>) -> [u64; 3] {
        [*self.gold, self.bag.len() as u64, *self.receipts]
    }
}

fn knights(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Knight>().counters()
}

impl Realm {
    fn save(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).expect("a file");
    }

    async fn knight(&self, key: u64) -> [u64; 3] {
        self.nodes[1].get::<KnightService>(key).read().await.expect("an answer")
    }

    async fn buy(&self, key: u64, order: u64) {
        self.nodes[1].get::<KnightService>(key).buy(order).await.expect("an answer");
    }

    /// Leaves the heroes 1 to 3 with 5, 6 and 7 gold.
    async fn run_jobs(&self) {
        for key in 1..=3 {
            self.earn(key, key, key - 1).await;
        }
        for _ in 0..2 {
            self.run(
                r#"job start gift game.Hero earn {"gold":5,"items":0} --all --wait"#,
                0,
                "3 of 3 succeeded",
            )
            .await;
        }
        self.run(r#"job start gift game.Hero earn {"gold":6,"items":0} --all"#, 6, "choose a new id").await;
        self.run("job start bill game.Hero count_the_rich --all", 2, "`&mut self`").await;
        self.run("job start bill game.Hero pya --all", 3, "pya").await;
        let bill = r#"job start bill game.Hero pay {"gold":1} --list list --wait"#;
        for (line, says) in [
            ("1", "line 2: line 1 has"),
            ("x", "integer keys"),
            (r#"{"key":2,"args":{"gold":"x"}}"#, "game.Hero/2: "),
        ] {
            self.save("list", &format!("1\n{line}"));
            self.run(bill, 2, says).await;
        }
        self.run("job status bill", 3, "no job").await;
        self.save("list", "\u{feff}1\r\n\r\ngame.Hero/2\r\n{\"key\":3,\"args\":{\"gold\":11}}");
        self.run(bill, 7, "2 of 3 succeeded, 0 under way, 1 failed").await;
        assert!(self.run("job failures bill", 0, "too poor").await.contains("game.Hero/3"));
        self.earn(3, 10, 0).await;
        self.run("job retry bill", 0, "").await;
        self.run("job wait bill", 0, "3 of 3 succeeded").await;
        assert_eq!(self.run("job list -o name", 0, "").await, "bill\ngift\n");
    }

    /// Leaves the knights 1 to 3 with 4, 6 and 7 gold.
    async fn rename(&mut self, database: &str) {
        let hero = self.nodes[1].get::<HeroService>(2);
        hero.invest().await.expect("an answer");
        hero.redeem(0).await.expect("an answer");
        hero.bill(vec![9], 1, 86_400).await.expect("an answer");
        drop(hero);
        self.run("data rename game.Hero game.Hero --via via", 1, "n1 still hosts game.Hero").await;
        self.stop(1).await;
        self.add_with(database, knights).await;
        let is_known = async || self.attempt("data list game.Knight").await.0 == 0;
        until_async("the member knows the new build", is_known, LIMIT).await;
        self.run("data erase game.Hero/1", 1, "no node hosts game.Hero").await;

        self.nodes[1].get::<KnightService>(8).bill_hero().await.expect("an answer");
        // It has not been imported, so it must not be removed.
        let (old, new) = (grain_id::<HeroService>(1), grain_id::<KnightService>(1).ty);
        let early = millet_system_grains::data::remove_renamed(
            &self.nodes[1].runtime().detached(),
            &old,
            &new,
            (None, Token::ABOVE_ALL),
        )
        .await;
        assert!(early.is_err_and(|why| why.to_string().contains("has a new message")));

        let host = self.nodes[1].addresses().admin.expect("listens");
        let rename = format!("data rename game.Hero game.Knight --via via --admin {host}");
        self.run(&rename, 6, "a message to game.Hero/1 may have been tried").await;
        let rename = format!("{rename} --rerun-calls");
        self.nodes[1].get::<KnightService>(3).pay(0).await.expect("an answer");
        self.run(&rename, 6, "the first: game.Knight/3").await;
        self.run(&format!("{rename} --prefer old"), 0, "moved 4 grains").await;
        until_async("the message runs", async || self.knight(1).await[0] == 4, LIMIT).await;
        self.run(&format!("{rename} --prefer old"), 0, "moved 0 grains").await;
        assert_eq!(
            [self.knight(1).await, self.knight(2).await, self.knight(3).await],
            [[4, 0, 0], [6, 1, 0], [7, 2, 0]]
        );
        self.run("reminder list game.Knight/2", 0, "interest").await;
        self.run("inbox show game.Knight/9", 0, "pay").await;
    }

    async fn go_back(&self) {
        let counter = self.nodes[1].named_counter("swords");
        counter.add(1).await.expect("an answer");
        self.buy(2, 50).await;
        self.run("data export game.Knight millet.Counters --to good", 0, "").await;
        counter.add(1).await.expect("an answer");
        for key in 1..=4 {
            self.buy(key, 51).await;
        }
        let replace = "data import good game.Knight/1 game.Knight/4 --replace";
        self.run(replace, 3, "no state of game.Knight/4").await;
        let preview = self.run(&format!("{replace} --missing keep --dry-run"), 0, "").await;
        assert!(include_str!("../../../docs/operate/repair.md").contains(&preview), "{preview}");
        assert_eq!(self.knight(1).await, [104, 1, 1]);
        self.run(&format!("{replace} --missing clear"), 0, "2 grains replaced").await;
        self.buy(1, 51).await;
        assert_eq!(
            [self.knight(1).await, self.knight(3).await, self.knight(4).await],
            [[4, 0, 1], [107, 3, 1], [0, 0, 1]]
        );

        let gold =
            |key, value| format!(r#"{{"type":"game.Knight","key":{key},"state":"gold","value":{value}}}"#);
        for (last, says) in
            [(gold(3, "1"), "line 3: its grain has earlier"), (gold(1, "[]"), "line 3: stored state")]
        {
            self.save("bad", &[gold(3, "1"), gold(2, "1"), last].join("\n"));
            self.run("data import bad --replace", 2, says).await;
        }
        assert_eq!(
            self.run("data import good --replace --dry-run -o name", 0, "own types").await,
            "game.Knight/2\ngame.Knight/3\n"
        );

        let overwrite = "data import good game.Knight/2 millet.Counters --overwrite";
        self.run("data export millet.Counters --to higher", 0, "").await;
        self.run(overwrite, 7, "never go back: game.Knight millet.requests, game.Knight receipts").await;
        assert_eq!((self.knight(2).await, counter.add(0).await), ([106, 2, 1], Ok(2)));
        self.run(&format!("{overwrite} --rewind"), 0, "1 grain written").await;
        assert_eq!(counter.add(0).await, Ok(1));
        self.run("data import higher --overwrite", 0, "1 grain written").await;
        assert_eq!(self.knight(3).await, [107, 3, 1]);
        self.run("data import good game.Knigth/3 --replace --missing keep", 3, "state of game.Knigth").await;

        // A state of a build that was rolled back.
        self.save("newer", r#"{"type":"game.Knight","key":3,"state":"paid","value":1}"#);
        self.run("data import newer --unread", 0, "1 grain written").await;
        self.run("data import good game.Knight/3 --replace", 0, "= paid").await;
        self.run("data import newer --unread", 0, "1 unchanged").await;
        self.run("data import good game.Knight/3 --replace --rewind", 0, "- receipts: 1").await;
    }
}

async fn repair(database: &str) {
    let mut realm = Realm::new();
    realm.add(database).await;
    realm.add(database).await;
    until_ok("the store has tables", async || realm.nodes[1].stored::<HeroService>().erase(1).await, LIMIT)
        .await;
    realm.run_jobs().await;
    realm.rename(database).await;
    realm.go_back().await;
    let revision = realm.nodes[1].directory().view().revision().0;
    realm.stop(1).await;
    realm.add(database).await;
    assert_eq!(realm.earn(2, 1, 0).await, (1, 0), "the old name is empty, and its next host is not fenced");
    realm.stop(1).await;
    realm.add_with(database, knights).await;
    let host = format!("http://{}", realm.nodes[1].addresses().admin.expect("listens"));
    let (old, new, remove) = ("game.Hero".into(), "game.Knight".into(), vec!["2".into()]);
    let late = RenameTypeRequest { old, new, remove, revision, ..Default::default() };
    let refusal = DataServiceClient::connect(host).await.expect("connects").rename_type(late).await;
    assert!(refusal.as_ref().is_err_and(|why| why.message().contains("since its export")), "{refusal:?}");
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn d4_h4_jobs_a_rename_and_replacements_work_on_the_built_in_store() {
    repair("").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn d4_h4_jobs_a_rename_of_a_sharded_type_and_replacements_work_on_postgres() {
    let Some(server) = Server::start() else { return };
    IS_SHARDED.set(true);
    repair(&server.url()).await;
}

/// Passes connections on to `host`, until one asks it to remove a hero. That request does not arrive.
async fn until_removal(proxy: TcpListener, host: SocketAddr) {
    // The end of the field `new`, and the tag of `remove`.
    const REMOVAL: &[u8] = b"\x12\x0bgame.Knight\x1a";
    let pass = async move |mut client: TcpStream| {
        let mut node = TcpStream::connect(host).await.ok()?;
        let ((mut requests, mut to_client), (mut answers, mut to_node)) = (client.split(), node.split());
        let forward = async {
            let mut seen = Vec::new();
            loop {
                let count = requests.read_buf(&mut seen).await.ok().filter(|count| *count > 0)?;
                if seen.windows(REMOVAL.len()).any(|bytes| bytes == REMOVAL) {
                    return Some(());
                }
                to_node.write_all(&seen[seen.len() - count..]).await.ok()?;
            }
        };
        tokio::select! {
            found = forward => found,
            _ = tokio::io::copy(&mut answers, &mut to_client) => None,
        }
    };
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            client = proxy.accept() => drop(connections.spawn(async move { pass(client.ok()?.0).await })),
            Some(found) = connections.join_next() => if matches!(found, Ok(Some(()))) { return },
        }
    }
}

async fn refuse_and_resume(database: &str) {
    HAS_HISTORY.store(true, Ordering::Relaxed);
    let mut realm = Realm::new();
    realm.add(database).await;
    realm.add_with(database, |node| node.grain::<Hero>().topics(&[&NEWS])).await;
    until_ok("the store has tables", async || realm.nodes[1].stored::<HeroService>().erase(1).await, LIMIT)
        .await;
    for key in 1..=2 {
        realm.earn(key, 5, 2).await;
    }
    realm.nodes[1].get::<HeroService>(2).listen().await.expect("an answer");
    let has_feed =
        async |realm: &Realm| realm.attempt("data export millet.TopicFeed").await.1.contains("game.Hero");
    until_async("it has subscribed", async || has_feed(&realm).await, LIMIT).await;
    realm.stop(1).await;
    realm.add_with(database, |node| knights(node).topics(&[&NEWS])).await;
    realm.nodes[1].get::<KnightService>(8).bill_hero().await.expect("an answer");

    let host = realm.nodes[1].addresses().admin.expect("listens");
    let rename =
        |at, flags: &str| format!("data rename game.Hero game.Knight --via via --admin {at} {flags}");
    let all = "--drop-history --drop-subscriptions --rerun-calls";
    realm.run(&rename(host, "--drop-history"), 6, "with --drop-subscriptions --rerun-calls").await;
    realm.run(&rename(host, "--drop-subscriptions --rerun-calls"), 6, "with --drop-history").await;
    assert!(has_feed(&realm).await);
    realm.run(&format!("data export game.Knight/1 --to none --admin {host}"), 3, "").await;

    // It is killed after the import, and after one of its removals.
    let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let typed = rename(proxy.local_addr().expect("bound"), all);
    let mut command = program(realm.dir.path());
    let mut child = command.current_dir(realm.dir.path()).args(typed.split(' ')).spawn().expect("it runs");
    tokio::select! {
        () = until_removal(proxy, host) => child.kill().await.expect("it ends"),
        exit = child.wait() => panic!("it has removed nothing: {exit:?}"),
    }
    let (old, new, remove) = ("game.Hero".into(), "game.Knight".into(), vec!["1".into()]);
    let first = RenameTypeRequest { old, new, remove, revision: u64::MAX, ..Default::default() };
    let mut data = DataServiceClient::connect(format!("http://{host}")).await.expect("connects");
    data.rename_type(first).await.expect("it is imported");
    assert_eq!(realm.knight(1).await, [5, 2, 0], "its message is paused");

    realm.run(&rename(host, all), 0, "moved 1 grain").await;
    until_async("the message runs", async || realm.knight(1).await[0] < 5, LIMIT).await;
    realm.run(rename(host, "").trim(), 0, "moved 0 grains").await;
    assert_eq!([realm.knight(1).await, realm.knight(2).await], [[4, 2, 0], [5, 2, 0]]);
    assert!(!has_feed(&realm).await);
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn d4_a_rename_refuses_each_loss_without_its_flag_and_resumes_after_a_kill() {
    if ran_in_own_process() {
        return;
    }
    refuse_and_resume("").await;
    if let Some(server) = Server::start() {
        refuse_and_resume(&server.url()).await;
    }
}
