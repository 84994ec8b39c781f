//! Bad settings: each refused with where, what and the way out.

use super::*;

fn read(text: &str) -> Result<Config, String> {
    Config::read(Some(("m.toml", text)), []).map_err(|e| e.to_string())
}

#[test]
fn defaults_hold_together() {
    assert_eq!(Config::default().check(), Ok(()));
    assert_eq!(read(""), Ok(Config::default()));
}

#[test]
fn the_example_of_read_holds() {
    let toml = "[cluster]\nid = \"game\"\n[node]\nname = \"a\"\n";
    let config = Config::read(Some(("millet.toml", toml)), []).unwrap();
    assert_eq!(config.cluster.id, "game");
}

#[test]
fn what_is_printed_reads_back() {
    let mut config = Config::default();
    config.node.members = vec!["127.0.0.1:1".into(), "127.0.0.1:2".into()];
    config.cluster.id = "a \"quoted\" one".into();
    config.security.allow_plaintext = true;
    assert_eq!(read(&config.to_toml()), Ok(config));
}

#[test]
fn an_unknown_key_names_file_line_and_the_nearest_key() {
    let said = read("[cluster]\nid = \"x\"\n\nsesion_ttl_ms = 5000\n").expect_err("refused");
    assert_eq!(said, "m.toml:4: unknown key cluster.sesion_ttl_ms; did you mean cluster.session_ttl_ms?");
    let said = read("[nodes]\n").expect_err("refused");
    assert_eq!(said, "m.toml:1: unknown key nodes; did you mean [node]?");
}

#[test]
fn a_value_of_the_wrong_kind_is_refused_with_its_line() {
    let said = read("[cluster]\ntick_ms = \"100\"\n").expect_err("refused");
    assert_eq!(said, "m.toml:2: cluster.tick_ms wants a whole number, not negative, not text");
    let said = read("[cluster]\ntick_ms = -1\n").expect_err("refused");
    assert!(said.starts_with("m.toml:2: cluster.tick_ms wants a whole number"), "{said}");
    let said = read("[cluster]\nid = \n").expect_err("refused");
    assert!(said.starts_with("m.toml:2: "), "{said}");
}

#[test]
fn the_environment_overrides_the_file_and_is_checked_as_well() {
    let env = |k: &str, v: &str| [(k.to_owned(), v.to_owned())];
    let file = Some(("m.toml", "[node]\nname = \"file\"\n"));
    let config = Config::read(file, env("MILLET_NODE_NAME", "env")).expect("fine");
    assert_eq!(config.node.name, "env");
    let config = Config::read(None, env("MILLET_NODE_MEMBERS", "a:1, b:2")).expect("fine");
    assert_eq!(config.node.members, ["a:1", "b:2"]);
    let said = Config::read(None, env("MILLET_NODE_NAMES", "x")).expect_err("refused").to_string();
    assert_eq!(said, "MILLET_NODE_NAMES: unknown key node.names; did you mean node.name?");
    Config::read(None, env("MILLET_LOG", "debug")).expect("not a setting");
}

/// One chart serves builds that refuse the setting's own variable.
#[test]
fn a_pods_address_counts_where_the_setting_is_empty() {
    let read = |env: &[(&str, &str)]| {
        let env = env.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
        Config::read(None, env).map(|config| config.node.peer_address).map_err(|e| e.to_string())
    };
    assert_eq!(read(&[("MILLET_POD_IP", "fd00::7")]).as_deref(), Ok("fd00::7"));
    assert_eq!(read(&[("MILLET_POD_IP", "")]).as_deref(), Ok(""));
    let both = [("MILLET_POD_IP", "10.0.0.7"), ("MILLET_NODE_PEER_ADDRESS", "10.0.0.8:7400")];
    assert_eq!(read(&both).as_deref(), Ok("10.0.0.8:7400"));
    let said = read(&[("MILLET_POD_IP", "game-0")]).expect_err("refused");
    assert!(said.starts_with("MILLET_POD_IP: node.peer_address wants an IP address"), "{said}");
}

#[test]
fn n7_a_zone_is_a_label_and_that_of_the_pod_is_the_last_choice() {
    let read = |env: &[(&str, &str)]| {
        let env = env.iter().map(|(name, text)| (format!("MILLET_{name}"), (*text).to_owned()));
        Config::read(None, env)
            .map(|config| config.node.zone_name().unwrap_or_default())
            .map_err(|e| e.to_string())
    };
    assert_eq!(read(&[("POD_ZONE", "eu-1a")]).as_deref(), Ok("eu-1a"));
    assert_eq!(read(&[("POD_ZONE", "")]).as_deref(), Ok(""));
    assert_eq!(read(&[("POD_ZONE", "a"), ("NODE_ZONE", "b")]).as_deref(), Ok("b"));
    assert_eq!(read(&[("POD_ZONE", "a"), ("NODE_LABELS", "zone=c")]).as_deref(), Ok("c"));
    let said = read(&[("NODE_ZONE", "b"), ("NODE_LABELS", "zone=c")]).expect_err("refused");
    assert!(said.contains("remove one of the two"), "{said}");
    for name in ["NODE_ZONE", "POD_ZONE", "CLUSTER_LEADER_ZONE"] {
        let said = read(&[(name, "eu west")]).expect_err("refused");
        assert!(said.contains(name) && said.contains("letters"), "{said}");
    }
}

#[test]
fn r4_contradicting_times_are_refused_with_the_rule_and_the_numbers() {
    let said = read("[cluster]\nsession_ttl_ms = 2000\n").expect_err("refused");
    assert!(said.contains("1.6s") && said.contains("2.55s") && said.contains("600ms"), "{said}");
    let said = read("[cluster]\nheartbeat_ms = 200\nsession_ttl_ms = 6000\n").expect_err("refused");
    assert!(said.contains("2 x 200, 300 and 600"), "{said}");
}

#[test]
fn other_contradictions_are_refused() {
    for (text, part) in [
        ("[node]\nroles = []\n", "node.roles is empty"),
        ("[node]\nroles = [\"king\"]\n", "m.toml:2: node.roles names \"king\"; it is \"meta\" or \"worker\""),
        ("[node]\nroles = [\"worker\"]\n", "node.members is empty"),
        ("[node]\npeer_listen = \"0.0.0.0:7400\"\n", "set node.peer_advertise"),
        ("[cluster]\nquorum_probe_ms = 1000\n", "1000 < 2 x 600"),
        (
            "[node]\nstate_engine = \"REDB\"\n",
            "m.toml:2: node.state_engine names \"REDB\"; it is \"sled\" or",
        ),
        ("[node]\nlog = \"xml\"\n", "\"text\" or \"json\""),
        ("[node]\nadmin_permission = \"View\"\n", "m.toml:2: node.admin_permission is wrong: \"View\""),
        ("[node]\ndata_dir = \"~/millet\"\n", "m.toml:2: node.data_dir is \"~/millet\", and only a shell"),
        ("name = \"n1\"\n", "m.toml:1: unknown key name; did you mean name below [node]?"),
        ("[node]\nname = “n1”\n", "m.toml:2: has curly quotes"),
        ("[security]\nca_file = \"ca.pem\"\n", "security.cert_file is empty"),
        ("[security]\nca_file = \"ca.pem\"\ndev_ca_dir = \"ca\"\n", "security.dev_ca_dir makes"),
        ("[security]\njwt_audience = \"game\"\n", "security.jwt_key_file is empty"),
        ("[security]\njwt_audience_optional = true\n", "security.jwt_audience is empty"),
        ("[security]\nallow_plaintext = 1\n", "wants true or false, not a number"),
    ] {
        let said = read(text).expect_err("refused");
        assert!(said.contains(part), "{text}: {said}");
    }
}

#[test]
fn settings_for_clients_that_cannot_be_meant_are_refused() {
    for (text, part) in [
        ("node.roles = ['gateway']", "node.members is empty"),
        (
            "node.roles = ['meta', 'gateway']\nnode.client_listen = ''",
            "m.toml:2: node.client_listen is wrong",
        ),
        ("node.client_heartbeat_ms = 10", "m.toml:1: node.client_heartbeat_ms is 10; it is at least 1000"),
        ("node.client_heartbeat_ms = 1500", "a multiple of 1000"),
        ("node.client_grace_ms = 600001", "at most 600000"),
        ("node.client_packets_per_second = 0", "at least 1"),
        ("node.client_pending_per_address = 4294967296", "at most 4294967295"),
        ("node.client_buffer_bytes = 256", "at least 131072"),
        ("node.api_origins = ['game.example']", "node.api_origins names"),
        ("node.client_origins = ['game.example']", "no browser sends"),
        ("node.client_origins = ['https://game.example/']", "no browser sends"),
        ("node.client_origins = ['https://game.example:443']", "no browser sends"),
        ("node.client_origins = ['https://*.example']", "no browser sends"),
        ("security.client_jwt_key_file = 'k'", "client_jwt_audience go together"),
        ("security.client_jwt_audience = 'game'", "client_jwt_audience go together"),
        (
            "security = { jwt_key_file = 'k', client_jwt_key_file = 'k', client_jwt_audience = 'a' }",
            "of their own",
        ),
        ("node.client_proxies = ['proxy.example']", "write an IP address"),
        ("node.client_webtransport_listen = 'game.example'", "is wrong"),
        ("node.client_webtransport_advertise = 'wss://game.example'", "write a URL"),
        ("node.client_webtransport_advertise = 'https://game.example'", "would not be used"),
        ("node.client_proxy_protocol = true", "list the proxies"),
        ("security.client_jwt_keys_url = 'https://issuer.example/keys'", "client_jwt_audience go together"),
        (
            "security = { client_jwt_keys_url = 'http://issuer.example/', client_jwt_audience = 'a' }",
            "an https URL",
        ),
        ("security.client_jwt_issuer = 'https://issuer.example/'", "would not be used"),
        ("security.client_cert_file = 'c'", "client_key_file go together"),
        (
            "security = { client_cert_file = 'c', client_key_file = 'k', client_plaintext = true }",
            "not be used",
        ),
    ] {
        let said = read(text).expect_err(text);
        assert!(said.contains(part), "{text}: {said}");
    }
    read("node.client_origins = ['*', 'null', 'http://[::1]:8080', 'capacitor://localhost']")
        .expect("origins");
    read("node = { roles = ['gateway'], members = ['a:1'], client_listen = '0.0.0.0:7403' }")
        .expect("a gateway");
}

#[test]
fn an_address_is_checked_where_it_is_read() {
    for (key, text, advice) in [
        ("members", r#"["127.0.0.1:17491; 127.0.0.1:17492"]"#, "is several addresses; write each by itself"),
        ("members", r#"["a:1 b:2"]"#, "is several addresses"),
        ("members", r#"["a:1", "http://b:1"]"#, "write only its host:port"),
        ("members", r#"["127.0.0.1"]"#, "write 127.0.0.1:PORT"),
        ("members", r#"["a:0"]"#, "port 0, which nobody can dial"),
        ("peer_advertise", r#""localhost""#, "write localhost:PORT"),
        ("api_advertise", r#""::1""#, "write it in brackets: [::1]:PORT"),
        ("peer_listen", r#""""#, "write host:port"),
        ("api_listen", r#"":7401""#, "has a host that is none"),
        ("admin_listen", r#""7402""#, "has no port"),
    ] {
        let said = read(&format!("[node]\n\n{key} = {text}\n")).expect_err(text);
        assert!(
            said.starts_with(&format!("m.toml:3: node.{key} is wrong: ")) && said.contains(advice),
            "{said}"
        );
        assert!(!said.contains("allow_plaintext"), "{said}");
    }
    for good in [r#"peer_listen = "127.0.0.1:0""#, r#"api_listen = """#, r#"peer_listen = "::1:7400""#] {
        assert!(read(&format!("[node]\n{good}\n")).is_ok(), "{good}");
    }
}

#[test]
fn a_list_in_a_variable_has_commas_and_nothing_else() {
    let members = |text: &str| {
        let env = [("MILLET_NODE_MEMBERS".to_owned(), text.to_owned())];
        Config::read(None, env).map(|config| config.node.members).map_err(|e| e.to_string())
    };
    assert_eq!(members(" a:1 ,b:2,\r"), Ok(vec!["a:1".to_owned(), "b:2".to_owned()]));
    for bad in ["a:1;b:2", "a:1 b:2", "[\"a:1\", \"b:2\"]", "'a:1'", "a:1,b"] {
        let said = members(bad).expect_err(bad);
        assert!(said.starts_with("MILLET_NODE_MEMBERS: node.members is wrong: "), "{said}");
    }
}

#[test]
fn settings_made_by_hand_are_checked_as_well() {
    let mut config = Config::default();
    config.node.members = vec!["a".into()];
    let said = config.check().expect_err("no port").to_string();
    assert_eq!(said, "node.members is wrong: \"a\" has no port; write a:PORT");
}

#[test]
fn quotes_and_line_ends_of_a_variable_are_no_part_of_it() {
    let read = |name: &str, text: &str| {
        Config::read(None, [(name.to_owned(), text.to_owned())]).map_err(|e| e.to_string())
    };
    for bad in ["\"a\"", "'a'", "a\r"] {
        let said = read("MILLET_NODE_NAME", bad).expect_err(bad);
        assert!(said.starts_with("MILLET_NODE_NAME: node.name has "), "{said}");
    }
    assert_eq!(read("MILLET_CLUSTER_TICK_MS", "90\r").map(|config| config.cluster.tick_ms), Ok(90));
}

#[test]
fn what_kubernetes_makes_for_a_service_of_that_name_stops_no_node() {
    let links = [
        ("MILLET_NODE_SERVICE_HOST", "10.96.0.7"),
        ("MILLET_NODE_SERVICE_PORT", "7400"),
        ("MILLET_NODE_SERVICE_PORT_API", "7401"),
        ("MILLET_NODE_PORT", "tcp://10.96.0.7:7400"),
        ("MILLET_NODE_PORT_7400_TCP", "tcp://10.96.0.7:7400"),
        ("MILLET_NODE_PORT_7400_TCP_ADDR", "10.96.0.7"),
        ("MILLET_NODE_API_PORT_7401_TCP_PROTO", "tcp"),
        ("MILLET_CLUSTER_SERVICE_HOST", "10.96.0.8"),
    ];
    let env = links.map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(Config::read(None, env), Ok(Config::default()));
    assert!(Config::read(None, [("MILLET_NODE_PORT".to_owned(), "7400".to_owned())]).is_err());
    let names = links.map(|(name, _)| name.to_owned()).into_iter();
    assert_eq!(strays::find(names), Vec::<String>::new());
}

#[test]
fn a_variable_that_was_meant_to_set_something_is_told_its_name() {
    let said = |name: &str| strays::find([name.to_owned()].into_iter());
    for (name, meant) in [
        ("MILLET_NOD_PEER_LISTEN", "MILLET_NODE_PEER_LISTEN"),
        ("MILLET_PEER_LISTEN", "MILLET_NODE_PEER_LISTEN"),
        ("MILLET_CLUSTERID", "MILLET_CLUSTER_ID"),
        ("MILLET_SECURTY_TOKENS_FILE", "MILLET_SECURITY_TOKENS_FILE"),
    ] {
        assert_eq!(said(name), [format!("{name} sets nothing; did you mean {meant}?")]);
    }
    let others = "POD_ZONE LOG LAUNCHER ENDPOINT ADMIN CA_FILE TOKEN_FILE TOKEN CONTEXT GOLDEN NO_SKIP NODE_NAME PORT \
                  SERVICE_HOST STORAGE_DIR TEST_DIR";
    for name in others.split_whitespace() {
        assert_eq!(said(&format!("MILLET_{name}")), Vec::<String>::new(), "{name}");
    }
    assert_eq!(said("PEER_LISTEN"), Vec::<String>::new());
}

#[test]
fn a_file_is_read_however_it_was_saved() {
    let dir = tempfile::tempdir().expect("a folder");
    let saved = |bytes: &[u8]| {
        let path = dir.path().join("m.toml");
        std::fs::write(&path, bytes).expect("written");
        Config::load(path).map(|config| config.node.name).map_err(|e| e.to_string())
    };
    let text = "[node]\nname = \"n1\"\n";
    for bytes in
        [text.to_owned(), format!("\u{feff}{text}"), text.replace('\n', "\r\n"), text.replace('\n', "\r")]
    {
        assert_eq!(saved(bytes.as_bytes()), Ok("n1".to_owned()), "{bytes:?}");
    }
    let utf16: Vec<u8> = [0xFEFF].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    assert!(saved(&utf16).is_err_and(|e| e.ends_with("m.toml: it is saved as UTF-16; save it as UTF-8")));
    assert!(Config::load("/dev/zero").is_err_and(|e| e.to_string().contains("name another file")));
}

#[test]
fn every_key_is_documented() {
    for key in Config::reference() {
        assert!(key.doc.len() > 20 && key.doc.ends_with('.'), "{}.{}: {:?}", key.section, key.key, key.doc);
    }
}
