//! Secret states and tables on every path that reads them, and what a collector of metrics may see.

use millet::{PagedTable, Table, prelude::*};
use millet_proto::{
    admin::{
        ExportDataRequest, GetGrainRequest, GetStateRequest, GrainName, ListRowsRequest, SetStateRequest,
        console_service_client::ConsoleServiceClient, data_service_client::DataServiceClient,
        grain_service_client::GrainServiceClient,
    },
    permission::{Permission, declared},
};
use millet_testkit::until_ok;
use tonic::Code;

use crate::{
    admin::{admin, once},
    cluster::{LIMIT, builder, settings},
    observe::say,
};

const CANARY: &str = "canary-5ec2e7";

struct Safe {
    label: Persistent<String>,
    code: Persistent<Vec<String>>,
    keys: Table<String, String>,
    old_keys: PagedTable<String, String>,
}

impl Grain for Safe {
    type Service = SafeService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            label: c.state("label"),
            code: c.state::<Vec<String>>("code").secret(),
            keys: c.table::<String, String>("keys").secret(),
            old_keys: c.paged_table::<String, String>("old_keys").secret(),
        }
    }
    millet::states!(label, code, keys, old_keys);
}

#[millet::grain(name = "test.Safe", key = int)]
impl Safe {
    async fn fill(&mut self, _: &Ctx<Self>, key: String) -> String {
        (*self.label, *self.code) = ("plain".into(), vec![CANARY.into()]);
        self.keys.insert(key, CANARY.into());
        self.old_keys.insert(CANARY.into(), CANARY.into()).await.expect("read");
        format!("{:?}", self.code)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_export_has_a_secret() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.admin_listen = "127.0.0.1:0".into();
    let node = builder(config).grain::<Safe>().start().await.unwrap();
    let (safe, channel) = (node.get::<SafeService>(1), admin(&node).await);
    let (grains, name) = (
        || GrainServiceClient::new(channel.clone()),
        || Some(GrainName { r#type: "test.Safe".into(), key: "1".into() }),
    );
    let show = async || {
        format!("{:?}", grains().get_grain(GetGrainRequest { name: name(), state: true }).await.unwrap())
    };
    let get =
        async |state: &str| grains().get_state(GetStateRequest { name: name(), state: state.into() }).await;
    let hides = |text: String, has: &str| assert!(text.contains(has) && !text.contains(CANARY), "{text}");

    hides(until_ok("it is filled", async || safe.fill(CANARY.into()).await, LIMIT).await, "secret");
    hides(show().await, "plain");
    hides(format!("{:?}", get("label").await), "plain");
    assert_eq!(get("code").await.unwrap_err().code(), Code::PermissionDenied);
    for table in ["keys", "old_keys"] {
        let ask = ListRowsRequest {
            name: name(),
            store: "default".into(),
            table: table.into(),
            ..Default::default()
        };
        hides(format!("{:?}", ConsoleServiceClient::new(channel.clone()).list_rows(ask).await), "is secret");
    }
    let ask = ExportDataRequest { r#type: "test.Safe".into(), ..Default::default() };
    assert!(format!("{:?}", DataServiceClient::new(channel.clone()).export_data(ask).await).contains(CANARY));

    // Errors quote what they could not save or load.
    hides(safe.fill(CANARY.repeat(1000)).await.unwrap_err().to_string(), "a key of table");
    let (state, value) = ("code".into(), format!("{CANARY:?}").into());
    let spoil = SetStateRequest {
        name: name(),
        state,
        value,
        if_version: None,
        unread: true,
        options: once("spoil"),
        any_version: true,
    };
    grains().set_state(spoil).await.unwrap();
    hides(safe.fill(String::new()).await.unwrap_err().to_string(), "cannot be read");
    hides(format!("{:?}", get("").await), "cannot be read");
    hides(show().await, "failures");
    node.shutdown().await;
}

/// Whoever adds such a method must see to it that it shows no secret.
#[test]
fn the_methods_that_the_role_view_has_for_grains_data_are_known() {
    let is_data = |path: &str| {
        ["Grain", "Data", "Inbox", "Index", "Task", "Console"]
            .iter()
            .any(|of| path.contains(&format!(".{of}Service/")))
    };
    let open = declared().filter(|(path, needs)| *needs == Permission::View && is_data(path));
    let mut methods: Vec<_> = open.filter_map(|(path, _)| path.rsplit('/').next()).collect();
    methods.sort_unstable();
    let known = "CountGrains CountIndex GetActivity GetCaller GetGrain GetState ListEvents ListGrains ListInboxes \
                 ListIndexes ListKinds ListMethods ListStored ListTables ListTasks QueryIndex SearchGrains ShowTask";
    assert_eq!(methods.join(" "), known);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_permission_metrics_opens_only_the_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    (config.node.admin_listen, config.node.admin_permission) = ("127.0.0.1:0".into(), "metrics".into());
    let node = builder(config).start().await.unwrap();
    let page = say(node.addresses().admin.unwrap(), "GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
    assert!(page.contains("\nmillet_"), "{page}");
    let refused = GrainServiceClient::new(admin(&node).await).get_state(GetStateRequest::default()).await;
    assert_eq!(refused.unwrap_err().code(), Code::PermissionDenied);
    node.shutdown().await;
}
