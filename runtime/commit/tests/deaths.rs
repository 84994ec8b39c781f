//! Messages that end their process (T17).

use std::{assert_matches, env, fs, path::Path, time::Duration};

use millet::{
    Node,
    config::Config,
    core::store::INBOX_SLOT,
    testing::{StoreFault, Writes, pass},
};
use millet_commit::inbox::Verb;
use millet_testkit::{free_addresses, process::Process, test_command, test_name, until, until_async};

use crate::{
    lines::Lines,
    stage::{SECOND, Script, ScriptService, Stage, Step::*, leased, outside},
};

/// Crashes and replaces each node that a grain asks for. Returns their number.
async fn supervise(stage: &mut Stage, seconds: u32) -> usize {
    let mut deaths = 0;
    for _ in 0..10 * seconds {
        pass(SECOND / 10).await;
        for key in outside(|outside| std::mem::take(&mut outside.dying)) {
            let node = stage.cluster.node_of::<ScriptService>(key).await.expect("it has its lease");
            stage.cluster.crash(node);
            stage.cluster.add().await.expect("a node starts");
            deaths += 1;
        }
    }
    deaths
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t17_a_message_that_ends_its_process_is_parked_and_no_sound_one_is() {
    let deadly = [
        Post(2, vec![Die]),
        PostAtomic(2, vec![Die]),
        Post(2, vec![Call(9, vec![Die])]),
        PostAtomic(2, vec![Join(9, vec![Die])]),
        Post(2, vec![Join(8, vec![Join(9, vec![Die])])]),
    ];
    for (deadly, options) in
        deadly.iter().flat_map(|step| [leased, |options| options].map(|options| (step, options)))
    {
        let mut stage = Stage::with(options).await;
        let slow = (10..16).map(|key| Post(key, vec![WaitMs(500), Call(9, vec![]), Add(1)]));
        stage
            .run(1, slow.chain([Post(2, vec![Add(1)]), deadly.clone(), Post(2, vec![Add(2)])]).collect())
            .await;
        let deaths = supervise(&mut stage, 150).await;
        let parked = stage.parked(2).await;
        assert!((1..=6).contains(&deaths), "{deaths} deaths by {deadly:?}");
        assert_matches!(&parked[..], [why] if why.contains("deaths of nodes"), "{parked:?} by {deadly:?}");
        assert_eq!(stage.log(2).await, [1, 2]);
        for key in 10..16 {
            assert_eq!(stage.log(key).await, [1], "{:?} beside {deadly:?}", stage.parked(key).await);
        }
        assert!(stage.stored::<serde_json::Value>(2, INBOX_SLOT).await.is_null());
    }
}

/// The simulator reads the grain and the length from this warning.
#[tokio::test(start_paused = true)]
async fn t17_a_pause_after_repeated_deaths_is_logged_with_its_grain_and_length() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let logged = Lines::of_log("millet_commit=warn");
    let mut stage = Stage::with(leased).await;
    stage.run(1, vec![Post(2, vec![Die])]).await;
    supervise(&mut stage, 150).await;
    let lines = logged.take().await;
    let pauses: Vec<u64> =
        lines.iter().filter_map(|line| line.split_once("/2 pause_ms=")?.1.trim().parse().ok()).collect();
    assert!(!pauses.is_empty() && pauses.iter().all(|ms| (5_000..25_000).contains(ms)), "{lines:?}");
}

#[tokio::test(start_paused = true)]
async fn t17_an_activation_that_ends_its_process_does_so_five_times_for_any_number_of_messages() {
    let mut stage = Stage::with(leased).await;
    outside(|outside| outside.deadly = Some(2));
    for deaths in [5, 0] {
        stage.run(1, vec![Times(5, vec![Post(2, vec![Add(1)])])]).await;
        assert_eq!(supervise(&mut stage, 30).await, deaths);
    }
    assert!(stage.parked(2).await.iter().all(|why| why.contains("activation")));
    outside(|outside| outside.deadly = None);
    assert_eq!(stage.order(Verb::Retry).await, 10);
    pass(SECOND).await;
    assert_eq!(stage.stored::<Vec<u32>>(2, "log").await, [1; 10]);
}

#[tokio::test(start_paused = true)]
async fn t17_a_message_that_no_death_has_met_costs_one_write() {
    let mut stage = Stage::start().await;
    stage.run(1, vec![PostAfter(2, 10, vec![Add(1)])]).await;
    stage.cluster.crash(0);
    let writes = stage.cluster.inject(Writes::any().times(usize::MAX), StoreFault::Delay(SECOND / 100));
    pass(11 * SECOND).await;
    assert_eq!((stage.log(2).await, writes.hits().len()), (vec![1], 1));
}

/// Set in the nodes' processes: the file that says that the messages are through.
const DONE: &str = "DEATHS_TEST_DONE";
/// Only ends a test that hangs. It covers six restarts with their elections on a busy machine.
const PATIENCE: Duration = Duration::from_secs(450);

#[test]
fn t17_three_real_nodes_die_at_most_six_times_and_name_the_message() {
    if let Some(done) = env::var_os(DONE) {
        return tokio::runtime::Runtime::new().unwrap().block_on(serve(done.as_ref()));
    }
    let (home, addresses) = (tempfile::tempdir().unwrap(), free_addresses(12));
    let (done, log) = (home.path().join("done"), home.path().join("log"));
    let start = |number: usize, founds: bool| {
        let mut command = test_command(&test_name());
        for (port, addresses) in ["PEER", "API", "ADMIN", "CLIENT"].iter().zip(addresses.chunks(3)) {
            command.env(format!("MILLET_NODE_{port}_LISTEN"), &addresses[number]);
        }
        let log = || fs::File::options().create(true).append(true).open(&log).unwrap();
        command
            .current_dir(home.path())
            .stdout(log())
            .stderr(log())
            .env(DONE, &done)
            .envs(founds.then_some(("FOUNDS", "")));
        command
            .env("MILLET_NODE_MEMBERS", addresses[..3].join(","))
            .env("MILLET_NODE_DATA_DIR", number.to_string());
        Process::start(&mut command).unwrap()
    };
    let (mut nodes, mut deaths) = ([0, 1, 2].map(|number| start(number, number == 0)), 0);
    let is_through = || {
        for (number, node) in nodes.iter_mut().enumerate() {
            if node.ended().is_some() {
                (*node, deaths) = (start(number, false), deaths + 1);
            }
        }
        done.exists() || deaths > 6
    };
    until("the message behind the deadly one has run", is_through, PATIENCE);
    let log = fs::read_to_string(&log).unwrap();
    assert!((1..=6).contains(&deaths), "{deaths} deaths:\n{log}");
    let parked = Vec::from_iter(log.lines().filter(|line| line.contains("a message was parked")));
    assert_matches!(parked[..], [line] if line.contains("test.Script/2"), "{log}");
    println!("{deaths} deaths; {parked:?}");
}

async fn serve(done: &Path) {
    let config = Config::from_env().expect("the test has set it");
    let _logs = millet::logs::start(&config);
    let node = Node::builder().grain::<Script>().config(config).init(env::var_os("FOUNDS").is_some());
    let node = node.start().await.expect("the node starts");
    let last = Post(2, vec![Need(1), Post(3, vec![Add(1)])]);
    let sends = vec![Post(2, vec![Add(1)]), Post(2, vec![AbortProcess]), last];
    let is_through = async || {
        node.get::<ScriptService>(1).once(1, sends.clone()).await.is_ok()
            && node.get::<ScriptService>(3).log().await.is_ok_and(|log| log == [1])
    };
    until_async("the messages are through", is_through, PATIENCE).await;
    fs::write(done, "").expect("the folder is there");
    std::future::pending().await
}
