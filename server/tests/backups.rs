//! The real `millet export` on backups of both stores.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command, time::Duration};

use millet::{Table, prelude::*, reminders::Schedule, testing::grain_id};
use millet_proto::wire::{BackupRequest, members_client::MembersClient};
use millet_test_postgres::{Replication, Server};
use millet_testkit::until_ok;

use crate::{
    admin::admin,
    cluster::{LIMIT, settings},
};

const DAY: Duration = Duration::from_secs(24 * 3600);

struct Chest {
    gold: Persistent<u64>,
    gems: Table<u64, bool>,
}

impl Grain for Chest {
    type Service = ChestService;
    millet::states!(gold, gems);
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gold: c.state("gold"), gems: c.table("gems") }
    }
}

#[millet::grain(name = "test.Chest", key = int)]
impl Chest {
    async fn fill(&mut self, ctx: &Ctx<Self>, gems: u64) -> Result<(), PlatformError> {
        ctx.remind::<chest::Fill>("again", chest::FillArgs { gems }, Schedule::after(DAY)).await?;
        *self.gold += 10;
        (0..gems).for_each(|gem| _ = self.gems.insert(gem, true));
        ctx.send_after::<ChestService>(ctx.int_key(), DAY).fill(gems)
    }
}

/// Runs a node, takes the file `backup`, and stops it. Returns the states that the node has exported itself.
async fn play(dir: &Path, database: &str) -> String {
    let mut config = settings(&dir.join("data"), "127.0.0.1:0", &[]);
    config.node.state_store = database.into();
    let node = Node::builder().config(config).grain::<Chest>().reminders().start().await.expect("starts");
    until_ok("the store has tables", async || node.stored::<ChestService>().erase(1).await, LIMIT).await;
    for (key, gems) in [(1, 1100), (2, 2), (4, 1)] {
        node.get::<ChestService>(key).fill(gems).await.expect("an answer");
    }
    let pieces = MembersClient::new(admin(&node).await).backup(BackupRequest::default()).await;
    let (mut pieces, mut backup) = (pieces.expect("a backup").into_inner(), Vec::new());
    while let Some(piece) = pieces.message().await.expect("a piece") {
        backup.extend(piece.data);
    }
    fs::write(dir.join("backup"), backup).expect("a file");
    let stores = millet_system_grains::data::stores(&node.runtime().detached());
    let states = millet_system_grains::data::export(&stores, &grain_id::<ChestService>(1).ty, None, "").await;
    node.shutdown().await;
    states.expect("an export").lines
}

fn export(dir: &Path, typed: &str, exit: i32, says: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millet"));
    let output = command.current_dir(dir).arg("export").args(typed.split(' ')).output().expect("it runs");
    let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    assert!(output.status.code() == Some(exit) && said.contains(says), "{typed}: {said}");
}

fn exports_all_and_chosen_grains(dir: &Path, from: &str, states: &str) {
    export(dir, &format!("{from} --to all"), 0, "states 6, rows 1103, reminders 3, messages 3");
    assert!(fs::read_to_string(dir.join("all")).expect("the export").contains(states));
    assert_eq!(fs::metadata(dir.join("all")).expect("the export").permissions().mode() & 0o777, 0o600);
    export(dir, &format!("{from} --to all"), 1, "all exists");

    fs::write(dir.join("list"), "\u{feff}test.Chest/2\r\n\r\ntest.Chest/3\r\n").expect("a file");
    export(dir, &format!("{from} --grains list --to some"), 0, "states 2, rows 2, reminders 1, messages 1");
    export(dir, &format!("{from} test.Chest/3 --to none"), 1, "test.Chest/3");
    export(dir, &format!("{from} test.Chets --to none"), 1, "has no type");
    assert_eq!(fs::read_dir(dir).expect("a folder").count(), ["all", "backup", "data", "list", "some"].len());
}

#[tokio::test(flavor = "multi_thread")]
async fn h7_a_backup_file_is_exported_without_a_cluster() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path();
    exports_all_and_chosen_grains(dir, "--backup backup", &play(dir, "").await);
    let backup = fs::read(dir.join("backup")).expect("the backup");
    fs::write(dir.join("cut"), &backup[..backup.len() - 9]).expect("a file");
    export(dir, "--backup cut --to none", 1, "not a whole backup");
}

#[tokio::test(flavor = "multi_thread")]
async fn h7_a_copy_of_the_database_is_exported_from_a_server_that_takes_no_write() {
    let Some(server) = Server::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let states = play(folder.path(), &server.url()).await;
    let copy = server.replica(Replication::Asynchronous);
    exports_all_and_chosen_grains(folder.path(), &format!("--database {}", copy.url()), &states);
    export(folder.path(), &format!("--database {} --to primary", server.url()), 0, "states 6");
    export(folder.path(), "--backup backup --to none", 1, "name it with --database");
}
