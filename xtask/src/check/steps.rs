//! What each part of the gate runs. The commands are fixed: none depends on the time that the others have taken.

use std::fmt;

/// One check, with the name that `--only` and `--skip` take.
pub struct Step {
    pub name: &'static str,
    pub action: Action,
    pub runs: Runs,
}

/// When a step runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Runs {
    /// Whenever it is asked for.
    Always,
    /// It builds the programs in `$BUILT` for `long`, and runs when a step that needs them does.
    AsPreparation,
    /// In `long`: unless it has passed, and none of its code has changed since.
    WhenChanged {
        /// The packages that it builds or starts. Without any, every file is its code.
        packages: &'static [&'static str],
        /// Whether it may use programs in `$BUILT` that it does not build itself.
        needs_programs: bool,
    },
}

/// What a step does.
pub enum Action {
    /// A shell command, run in the workspace. `$BUILT` is the folder of the programs that the tests build, and
    /// `$SIDE` is the target folder of the lints.
    Shell(&'static str),
    /// The tests of the crates that have changed, and of those that depend on them.
    TestChanged,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Shell(script) => script,
            Self::TestChanged => "cargo test --package CHANGED...",
        })
    }
}

const fn step(name: &'static str, script: &'static str) -> Step {
    Step { name, action: Action::Shell(script), runs: Runs::Always }
}

/// A step of `long` that may read any file and start any program. This is the safe choice for a new one.
const fn long(name: &'static str, script: &'static str) -> Step {
    Step { runs: Runs::WhenChanged { packages: &[], needs_programs: true }, ..step(name, script) }
}

/// A step of `long` that builds what it runs, and runs only code of these packages.
const fn long_of(packages: &'static [&'static str], name: &'static str, script: &'static str) -> Step {
    Step { runs: Runs::WhenChanged { packages, needs_programs: false }, ..step(name, script) }
}

/// The parts by name; `proof` stands for `simulation` and `faults`. `.ci/run` runs all but `quick`, `advisories` and `long`.
pub const PARTS: [(&str, &[Step]); 11] = [
    ("quick", &[FMT, TIDY, CLIPPY, Step { name: "test", action: Action::TestChanged, runs: Runs::Always }]),
    ("lints", LINTS),
    ("tests", &[step("test", "cargo test --workspace --no-fail-fast")]),
    ("demo", DEMO),
    ("clients", CLIENTS),
    ("simulation", SIMULATION),
    ("faults", FAULTS),
    ("deploy", DEPLOY),
    ("ahead", &[step("last-release", "cargo xtask skew --retries --build-only")]),
    ("advisories", &[step("advisories", "cargo deny --workspace check advisories")]),
    ("long", LONG),
];

const FMT: Step = step("fmt", "cargo fmt --all --check");
const TIDY: Step = step("tidy", "cargo xtask tidy");
/// Cargo denies the warnings, so its own about manifests count too, and the build is that of a plain `cargo clippy`.
const CLIPPY: Step = step(
    "clippy",
    r#"CARGO_BUILD_WARNINGS=deny cargo clippy --target-dir "$SIDE" --workspace --all-targets --keep-going"#,
);
/// Builds the programs in `$BUILT`. After the tests, only those of the proof are left.
const BUILD: Step = step(
    "build",
    "cargo build --quiet --workspace --exclude millet-benches --exclude xtask --bins --examples",
);

const LINTS: &[Step] = &[
    FMT,
    TIDY,
    step("book", "cargo xtask book"),
    step("commits", "cargo xtask commits"),
    step("features", "cargo xtask features"),
    CLIPPY,
    // Cargo names unused dependencies only without `--all-targets`. The benchmarks use their allocator only if optimized.
    // With an example, the features are those of the tests, so nothing is checked again.
    step(
        "unused",
        r#"CARGO_BUILD_WARNINGS=deny cargo clippy --target-dir "$SIDE" --workspace --exclude millet-benches \
        --lib --bins --example no-code"#,
    ),
    // The workspace turns all features on. The package `millet-features` lets this share what clippy has compiled.
    step(
        "lite",
        r#"CARGO_BUILD_WARNINGS=deny cargo clippy --target-dir "$SIDE" -p millet-lite -p millet-features"#,
    ),
    // The features of `cargo demo`. Every other step has the realm with all of its own.
    step(
        "light-demo",
        r#"CARGO_BUILD_WARNINGS=deny cargo clippy --target-dir "$SIDE" -p realm -p millet-features --no-default-features"#,
    ),
    // The packages whose pages users read. With the variables that `cargo clippy` sets, they are not checked again.
    step(
        "doc",
        r#"RUSTC_WORKSPACE_WRAPPER="$(rustc --print sysroot)/bin/clippy-driver" \
        CLIPPY_ARGS= RUSTDOCFLAGS='-D warnings' \
        cargo doc --target-dir "$SIDE" --no-deps --lib --keep-going --features millet/bin,millet/otlp,millet/webtransport \
        -p millet -p millet-features -p millet-assembly -p millet-client -p millet-core -p millet-edge -p millet-kit -p millet-runtime"#,
    ),
    step("packages", "cargo xtask packages"),
    step("paths", "cargo xtask paths"),
    step("weight", "cargo xtask weight"),
    step("deny", "cargo deny --workspace check bans licenses sources"),
];

const DEMO: &[Step] = &[
    BUILD,
    step("no-kill", r#""$BUILT/realm" demo --players 200 --seconds 4 --json --no-kill"#),
    step("kill", r#""$BUILT/realm" demo --players 200 --seconds 10 --json --kill-after 4"#),
    step("leave", r#""$BUILT/realm" demo --players 200 --seconds 10 --json --kill-after 4 --graceful"#),
    step("postgres", "cargo test --package realm --test postgres killed_and_started"),
];

const CLIENTS: &[Step] = &[
    BUILD,
    step("sdk-lint", "cd sdk/typescript && npm ci --no-audit --no-fund --loglevel=error && npm run lint"),
    step(
        "peers-lint",
        "cd benches/peers && sdk=../../sdk/typescript && $sdk/node_modules/.bin/eslint -c $sdk/eslint.config.js --max-warnings 0 edge restate",
    ),
    step("arena-lint", "samples/arena/page/lint"),
    step(
        "assistant-lint",
        "cd samples/arena/page && sed '1,/<script/d; /<.script>/,$d' ../../assistant/page/index.html | \
        ../../../sdk/typescript/node_modules/.bin/eslint --max-warnings 0 --global EventSource --stdin --stdin-filename assistant.js",
    ),
    step("console-lint", "admin/page/lint"),
    step("desk-lint", "kit/page/lint"),
    step("sdk", "cd sdk/typescript && npm test"),
    step("csharp", "sdk/csharp/check"),
    step("godot", "sdk/godot/check"),
    step("templates", "ctl/tests/clients/check"),
    step("pomelo", "sdk/foreign/run"),
    step("players", r#""$BUILT/realm" players --clients 20 --no-time-limits --json"#),
    step("logins", r#""$BUILT/realm" logins --races 100 --json"#),
];

/// Nothing here goes by a real clock, so it may run beside other work.
const SIMULATION: &[Step] = &[
    BUILD,
    // Every control, and the smaller bounds of each model. The larger ones are named, so a new or renamed model runs.
    step(
        "models",
        "cargo test --workspace --test proof -- $(printf -- '--skip ::%s ' g10_2_ exits_ batches_ c1_2_ c1_3_ \
        c4_2_logins_2_ sharded_grain_ c2_2_ c2_1_gateway_2_messages_1_move c2_1_gateway_2_messages_any stalls_ opens_ \
        elections_ late_ pauses_ rates_1_ d6_2_)",
    ),
    // One seed with players and one without, each twice.
    step("seeds", "cargo test --workspace --test same_seed"),
    // A control of the bank, which ends with its seed and all rules on.
    step("sim", "cargo xtask sim --as-tests --jobs 1 --controls --only Gate"),
    step("lasting", "cargo xtask sim --as-tests --jobs 1 --controls --only N4"),
];

const FAULTS: &[Step] = &[
    BUILD,
    // Without the suites that try a fault at every step.
    step(
        "storage",
        "cargo test --workspace --test storage -- golden:: old_damage:: log_damage:: full:: kill::g2_the_log",
    ),
    step("torture", "cargo xtask torture --seconds 60"),
    step("torture-controls", "cargo xtask torture --controls --quick"),
    step("bank", "cargo xtask bank --seconds 5"),
    step("disaster", "cargo xtask disaster --moments 1 --kills 1 --json"),
];

const DEPLOY: &[Step] = &[
    BUILD,
    step("released", "cargo test --benches --package millet-released"),
    step("first-hour", "cargo xtask first-hour"),
    step("bad-deploy", "cargo xtask bad-deploy --players 60 --json"),
    step("chart", "cargo xtask chart --quick"),
    // It comes last, which gives `ahead` the most time.
    step("upgrade", "cargo xtask skew --retries"),
];

const SIM: &[&str] = &["millet-sim"];
const PROGRAMS: &[&str] = &["millet-programs"];
const TORTURE: &[&str] = &["millet-torture"];
const BAD_DEPLOY: &[&str] = &["millet-torture", "millet-ctl"];

const LONG: &[Step] = &[
    Step { runs: Runs::AsPreparation, ..step("build", "cargo build --quiet --workspace --bins --examples") },
    // The features are not written as `millet/bin`, because some packages have `millet-lite` under that name.
    long(
        "all-docs",
        "RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --lib --keep-going --features bin,otlp,webtransport",
    ),
    long_of(&["millet-model"], "all-models", "cargo test --benches --package millet-model"),
    long_of(SIM, "all-sim-controls", "cargo xtask sim --controls"),
    long_of(SIM, "many-seeds", "cargo xtask sim --seeds 1..61"),
    long_of(SIM, "many-players", "cargo xtask sim --seeds 1..7 --players"),
    long_of(SIM, "many-banks", "cargo xtask sim --seeds 1..41 --bank"),
    long_of(SIM, "many-reshards", "cargo xtask sim --seeds 1..21 --aim reshard"),
    long_of(SIM, "bank-reshards", "cargo xtask sim --seeds 1..11 --aim reshard --bank"),
    long_of(SIM, "many-rushes", "cargo xtask sim --seeds 1..21 --aim queue"),
    long_of(SIM, "many-cuts", "cargo xtask sim --seeds 1..201 --aim lasting"),
    long_of(SIM, "flaps", "cargo xtask sim --seeds 1..5 --only flap"),
    // A seed is 25 programs.
    long_of(
        PROGRAMS,
        "many-programs",
        "MILLET_PROGRAMS=0..380 cargo test -p millet-programs in_memory -- --nocapture",
    ),
    long_of(
        PROGRAMS,
        "postgres-programs",
        "MILLET_PROGRAMS=380..400 cargo test -p millet-programs on_postgres -- --nocapture",
    ),
    long_of(
        PROGRAMS,
        "many-indexes",
        "MILLET_PROGRAMS=0..60 cargo test -p millet-programs indexed:: -- --nocapture",
    ),
    long_of(
        PROGRAMS,
        "many-contests",
        "MILLET_PROGRAMS=0..64 cargo test -p millet-programs contests -- --nocapture",
    ),
    // Each names the rule that is off, and the check that must fail. Q6 needs a crash during a hand-over to another node.
    // About one seed in 80 has that, and its range has two.
    long_of(
        PROGRAMS,
        "contest-controls",
        r#"for control in Q1:Answer Q1Once:Answer Q1Plain:DirtyRead Q2:Answer Q6:History Q7:NeedlessEnd Q8:NeedlessEnd \
            Q11:NeedlessEnd; do
            case $control in Q6:*) seeds=96..128 ;; *) seeds=0..32 ;; esac
            MILLET_RULE_OFF=${control%:*} MILLET_SHRINK= MILLET_PROGRAMS=$seeds cargo test -p millet-programs contests 2>&1 |
                grep "VIOLATED:.* ${control#*:} " || { echo "MISSED $control"; exit 1; }
        done"#,
    ),
    // These rules of the network have no control in the simulator. Each names a test that must fail without it.
    long(
        "network-controls",
        r#"for control in N3:n3_a_node_that_stalls N4Stop:n4_a_node_that_keeps N6:n6_a_client_stays; do
            MILLET_RULE_OFF=${control%:*} cargo test --workspace --lib ${control#*:} 2>&1 |
                grep "::${control#*:}.* FAILED" || { echo "MISSED $control"; exit 1; }
        done"#,
    ),
    long(
        "archive-controls",
        r#"for control in A1:a1_members_hold A3:a4_a_restored A4:a4_a_restored; do
            MILLET_RULE_OFF=${control%:*} cargo test -p millet-ctl --test integration ${control#*:} 2>&1 |
                grep "::${control#*:}.* FAILED" || { echo "MISSED $control"; exit 1; }
        done"#,
    ),
    long("tools", "cargo test --benches -p millet-workload -p millet-torture"),
    long_of(TORTURE, "all-torture-controls", "cargo xtask torture --controls"),
    long_of(TORTURE, "torture-player-controls", "cargo xtask torture --controls --players"),
    long_of(TORTURE, "torture-bank", "cargo xtask torture --seconds 60 --bank"),
    long_of(TORTURE, "torture-bank-controls", "cargo xtask torture --controls --bank"),
    long_of(TORTURE, "torture-rush", "cargo xtask torture --seconds 60 --rush --only clock_jump"),
    long_of(TORTURE, "torture-rush-controls", "cargo xtask torture --controls --rush"),
    long_of(TORTURE, "torture-reshard", "cargo xtask torture --seconds 60 --bank --only reshard"),
    long_of(
        TORTURE,
        "torture-lasting",
        "for kind in lasting_cut firewall closed_port large_packets silence no_database; do
            cargo xtask torture --seconds 45 --only $kind || exit 1
        done",
    ),
    long_of(TORTURE, "torture-live", "cargo xtask torture --live --seconds 600 --receipts 1000"),
    long_of(TORTURE, "whole-bank", "cargo xtask bank --accounts 10000 --seconds 60"),
    long_of(TORTURE, "whole-tasks", "cargo xtask tasks --count 1000 --kills 20 --json"),
    long_of(TORTURE, "postgres-tasks", "cargo xtask tasks --count 1000 --kills 20 --json --postgres"),
    long_of(
        TORTURE,
        "tasks-controls",
        "MILLET_RULE_OFF=G15 cargo xtask tasks --count 60 --kills 3 --json --must-break ended &&
        MILLET_RULE_OFF=W7 cargo xtask tasks --count 30 --kills 0 --json --must-break stored_steps_rerun,repeated_in_deploy &&
        MILLET_RULE_OFF=W8 cargo xtask tasks --count 110 --kills 8 --json --must-break wrong_balances",
    ),
    long_of(&["millet-benches"], "sleeping-tasks", "cargo xtask tasks --sleeping 2000 --after 200"),
    long_of(BAD_DEPLOY, "whole-disaster", "cargo xtask disaster --moments 20 --json"),
    long_of(BAD_DEPLOY, "bucket-away", "cargo xtask disaster --moments 2 --kills 1 --bucket-away 600 --ballast 4 --json"),
    long_of(BAD_DEPLOY, "disaster-control", "MILLET_RULE_OFF=A3 cargo xtask disaster --moments 3 --kills 1 --must-break --json"),
    long_of(BAD_DEPLOY, "whole-bad-deploy", "cargo xtask bad-deploy --players 10000 --json"),
    long_of(BAD_DEPLOY, "postgres-bad-deploy", "cargo xtask bad-deploy --players 10000 --json --postgres"),
    long_of(
        BAD_DEPLOY,
        "bad-deploy-unrepaired",
        "cargo xtask bad-deploy --players 60 --json --control no-repair,no-once",
    ),
    long_of(
        BAD_DEPLOY,
        "bad-deploy-restored",
        "cargo xtask bad-deploy --players 60 --json --control restore",
    ),
    long("getting-started", "cargo xtask new-project"),
    // It shares the build of the step before.
    long(
        "tutorial",
        r#"game="$(dirname "$BUILT")/tutorial/tap-race" && rm -rf "$game" &&
        "$BUILT/milletctl" new game "$game" --millet-path . && cp Cargo.lock "$game" &&
        cd sdk/typescript && npm ci --no-audit --no-fund --loglevel=error &&
        CARGO_NET_OFFLINE=true CARGO_TARGET_DIR="$BUILT/../new-project-build" \
        node test/tutorial.js "$BUILT/milletctl" "$game""#,
    ),
    long(
        "whole-godot",
        "(cd sdk/typescript && npm ci --no-audit --no-fund --loglevel=error) && sdk/godot/check long",
    ),
    long("firefox", "cd sdk/typescript && npm ci --no-audit --no-fund --loglevel=error && npm run firefox"),
    long_of(
        &["millet-raft-meta"],
        "all-storage",
        "MILLET_STORAGE_FULL=1 cargo test --package millet-raft-meta --test storage -- --nocapture",
    ),
    long_of(&["realm"], "all-postgres", "cargo test --package realm --test postgres -- --test-threads 1"),
    long_of(
        &["millet-postgres"],
        "postgres-18",
        r#"MILLET_TEST_POSTGRES_BIN="$PWD/target/clients/postgres18/bin" cargo test --package millet-postgres"#,
    ),
    long("systems", "cargo xtask systems"),
    long("from-packages", "cargo xtask packages --build"),
    long("decoders", "cargo xtask fuzz --stable --seconds 5"),
    long("whole-chart", "cargo xtask chart --only server"),
    long("kubernetes", "cargo xtask kubernetes --quick"),
    long("bench-tests", "cargo test --benches --package millet-benches"),
    long("moves", r#""$BUILT/millet-benches" moves migrate 100 && "$BUILT/millet-benches" moves restart 1"#),
    long("filling", r#""$BUILT/millet-benches" filling --smoke"#),
    long("bench", "cargo xtask bench --smoke"),
    long(
        "peers",
        r#"cd benches/peers && cargo fmt --check && CARGO_BUILD_WARNINGS=deny cargo clippy --locked --target-dir "$BUILT/../peers""#,
    ),
    long("skew", "cargo xtask skew"),
];
