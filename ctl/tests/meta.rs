//! `milletctl meta` as a process against metadata nodes of this process: join, refusals with the arithmetic,
//! transfer, backup, and exit codes.

use std::{path::Path, process::Output};

use crate::support;
use crate::support::{closed, refused};
use millet::Node;

async fn ctl(admin: &str, args: &[&str]) -> Output {
    support::ctl(&[&["meta", "--admin", admin], args].concat()).await
}

/// Asks again for as long as the outcome is unknown, as the answer says: a disk may be slow for a moment.
async fn settled(admin: &str, args: &[&str]) -> String {
    for _ in 0..10 {
        let output = ctl(admin, args).await;
        if output.status.code() != Some(7) {
            return out(&output);
        }
    }
    panic!("the outcome of {args:?} stays unknown")
}

fn out(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout.clone()).expect("text")
}

fn warns_of_two_voters(output: &Output) -> bool {
    let text = String::from_utf8_lossy(&output.stderr);
    text.contains("two voters") && text.contains("--standby")
}

/// A metadata-only node. Without `members` it makes its own cluster.
async fn node(dir: &Path, members: &[String]) -> (Node, String, String) {
    let mut config = crate::steady::steady();
    config.cluster.id = "realm".into();
    config.node.roles = vec!["meta".into()];
    config.node.data_dir = dir.display().to_string();
    config.node.peer_listen = "127.0.0.1:0".into();
    config.node.api_listen = String::new();
    config.node.admin_listen = "127.0.0.1:0".into();
    config.node.members = members.to_vec();
    let node = Node::builder().config(config).launch().await.expect("starts");
    let at = node.addresses();
    let (peer, admin) = (at.peer.expect("listens").to_string(), at.admin.expect("listens").to_string());
    (node, peer, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn members_come_and_go_and_are_backed_up_by_command() {
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().expect("a folder")).collect();
    let (first, peer, admin) = node(dirs[0].path(), &[]).await;
    let members = [peer];
    let (second, second_peer, second_admin) = node(dirs[1].path(), &members).await;
    let (third, third_peer, _) = node(dirs[2].path(), &members).await;
    first.ready().await;

    let added = ctl(&admin, &["add", &second_peer]).await;
    assert_eq!(out(&added), "member 2: every group has it\n");
    assert!(warns_of_two_voters(&added), "{added:?}");
    assert_eq!(out(&ctl(&second_admin, &["add", &third_peer]).await), "member 3: every group has it\n");
    // Who has joined serves like any other.
    second.ready().await;
    let status = out(&ctl(&second_admin, &["status"]).await);
    assert!(status.starts_with("cluster realm-") && status.contains("as member 2 sees it"), "{status}");
    assert_eq!(status.matches("voter").count(), 6, "{status}");
    assert!(status.contains(&third_peer) && !status.contains("silent"), "{status}");

    let (code, [what, at, _]) = refused(&ctl(&admin, &["remove", "3"]).await);
    assert!(code == Some(1) && what.contains("it bears the loss of 0"), "{what}");
    assert!(at.contains(&admin), "{at}");
    let (code, [what, ..]) = refused(&ctl(&admin, &["replace", "9", "127.0.0.1:1"]).await);
    assert!(code == Some(1) && what.contains("no member 9"), "{what}");
    let (code, [what, ..]) = refused(&ctl(&admin, &["cancel"]).await);
    assert!(code == Some(1) && what.contains("no change"), "{what}");

    let led = settled(&admin, &["transfer", "--to", "2", "--operation-id", "to-2"]).await;
    assert_eq!(led, "meta is led by member 2\nstate is led by member 2\n");

    let file = dirs[0].path().join("realm.backup");
    let path = file.display().to_string();
    let made = out(&ctl(&second_admin, &["backup", &path]).await);
    assert!(made.contains("checked") && made.contains("meta up to entry"), "{made}");
    let (code, [what, ..]) = refused(&ctl(&admin, &["backup", &path]).await);
    assert!(code == Some(1) && what.contains("exists"), "a backup is never written over: {what}");

    let decided_before = ["remove", "3", "--confirm", "realm", "--if-revision", "1"];
    let (code, [what, ..]) = refused(&ctl(&admin, &decided_before).await);
    assert!(code == Some(1) && what.contains("members changed at revision"), "{what}");
    assert!(out(&ctl(&admin, &["remove", "3", "--confirm", "realm"]).await).starts_with("member 3"));
    let status = out(&ctl(&admin, &["status"]).await);
    assert_eq!(status.matches("voter").count(), 4, "{status}");
    drop((first, second, third));
}

#[tokio::test(flavor = "multi_thread")]
async fn with_standby_a_cluster_grows_from_one_voter_to_three() {
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().expect("a folder")).collect();
    let (first, peer, admin) = node(dirs[0].path(), &[]).await;
    let members = [peer];
    let (_second, second_peer, _) = node(dirs[1].path(), &members).await;
    let (_third, third_peer, _) = node(dirs[2].path(), &members).await;
    first.ready().await;
    assert!(warns_of_two_voters(&ctl(&admin, &["add", &second_peer, "--dry-run"]).await));

    // Roles are counted over both groups.
    for (args, answer, roles) in [
        (&["add", &second_peer, "--standby"][..], "member 2: it stands by", [2, 2]),
        (&["add", &third_peer][..], "member 3: every group has it", [6, 0]),
    ] {
        let added = ctl(&admin, args).await;
        assert!(out(&added).starts_with(answer) && !warns_of_two_voters(&added), "{added:?}");
        let status = out(&ctl(&admin, &["status"]).await);
        assert_eq!(["voter", "learner"].map(|role| status.matches(role).count()), roles, "{status}");
    }
}

#[tokio::test]
async fn addresses_where_no_member_is_are_named_and_the_code_is_4() {
    let closed = closed();
    let (code, [what, at, next]) = refused(&ctl(&closed, &["status"]).await);
    assert_eq!(code, Some(4));
    assert!(what.contains("no node can be reached") && at.contains(&closed), "{what} {at}");
    assert!(next.contains("node.admin_listen"), "{next}");
    let nowhere = ctl("nowhere", &["status"]).await;
    let text = String::from_utf8_lossy(&nowhere.stderr);
    assert!(nowhere.status.code() == Some(2) && text.contains("nowhere:PORT"), "{text}");
    let (code, _) = refused(&ctl(&closed, &["replace", "one", "127.0.0.1:1"]).await);
    assert_eq!(code, Some(2));
}
