//! Certificates and their authority change under load, file by file, and no call fails.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

use millet::client::{Client, Options};
use millet_testkit::until_async;

use crate::cluster::{BumperService, LIMIT, all_ready, builder, free_ports, settings};
use crate::security::{
    House, house,
    papers::{Authority, Files},
    peers::ask,
};

const CALL: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_authority_are_replaced_under_load_without_a_failed_call() {
    let members: [String; 3] = free_ports();
    let host = members[0].split(':').next().expect("an address").to_owned();
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let files = Files::new(&[&old], &old.issue(&host, 2099));
    let dirs: Vec<_> = (0..4).map(|_| tempfile::tempdir().expect("a folder")).collect();
    let config = |n: usize| {
        let peer = members.get(n).cloned().unwrap_or_else(|| format!("{host}:0"));
        let mut config = settings(dirs[n].path(), &peer, &members);
        (config.security, config.node.api_listen) = (files.settings(), format!("{host}:0"));
        config
    };
    let launch = |n: usize| builder(config(n)).grain::<House>().launch();
    let (a, b, c) = tokio::join!(launch(0), launch(1), launch(2));
    let nodes = [a, b, c].map(|node| node.unwrap_or_else(|e| panic!("{e}")));
    nodes[0].form_cluster().await.expect("made");
    all_ready(&nodes).await;

    let (stop, calls) = (AtomicBool::new(false), AtomicU64::new(0));
    let inside = async {
        for key in (0..64).cycle() {
            nodes[0].get::<BumperService>(key).bump().await.expect("no call fails");
            calls.fetch_add(1, Ordering::Relaxed);
            if stop.load(Ordering::Relaxed) {
                return;
            }
        }
    };
    let outside = async {
        let mut options = Options::default();
        options.authority = Some([old.pem.as_bytes(), new.pem.as_bytes()].concat());
        let address = nodes[1].addresses().api.expect("listens").to_string();
        // A new client every time: every call has a handshake of its own.
        while !stop.load(Ordering::Relaxed) {
            let client = Client::with([&address], &options).expect("an address");
            client.call::<house::Knock>(7, house::KnockArgs {}, CALL).await.expect("no call fails");
            calls.fetch_add(1, Ordering::Relaxed);
        }
    };
    let rotate = async {
        let issued = new.issue(&host, 2099);
        let (before, after) =
            (Files::new(&[&old, &new], &old.issue(&host, 2099)), Files::new(&[&new], &issued));
        let everywhere = async |files: &Files, wanted: bool| {
            let mut all = true;
            for addr in &members {
                all &= ask(&files.world(), addr).await.is_ok() == wanted;
            }
            all
        };
        let load_goes_on = async || {
            let enough = calls.load(Ordering::Relaxed) + 200;
            until_async("calls are answered", async || calls.load(Ordering::Relaxed) > enough, LIMIT).await;
        };
        load_goes_on().await;
        // Both authorities first, then the new certificate, then the old authority goes.
        files.trust(&[&old, &new]);
        let newcomer = Files::new(&[&old, &new], &issued);
        until_async("the new authority counts", async || everywhere(&newcomer, true).await, LIMIT).await;
        load_goes_on().await;
        files.write("cert.pem", &issued.0);
        files.write("key.pem", &issued.1);
        until_async("the new certificate is shown", async || everywhere(&after, true).await, LIMIT).await;
        load_goes_on().await;
        files.trust(&[&new]);
        until_async("the old authority is gone", async || everywhere(&before, false).await, LIMIT).await;
        load_goes_on().await;
        // A node that was never there before finds its way with the new ones alone.
        let mut worker = config(3);
        worker.node.roles = vec!["worker".into()];
        let worker = builder(worker).grain::<House>().start().await.unwrap_or_else(|e| panic!("{e}"));
        for key in 0..64 {
            worker.get::<BumperService>(key).bump().await.expect("answered");
        }
        stop.store(true, Ordering::Relaxed);
    };
    tokio::join!(inside, outside, rotate);
}
