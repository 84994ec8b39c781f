//! As `typed`, for the verbs that work on a project and ask no node.

pub const VERBS: &[(&str, &[&str])] = &[
    ("archive-check", &["archive check {dir}/nowhere"]),
    ("archive-decrypt", &["archive decrypt {dir}/backup.age --identity {root}/LICENSE --to {dir}/plain"]),
    (
        "archive-fetch",
        &["archive fetch {root}/helm --at 15m --to {dir}/fetched", "archive fetch {dir} --at noon --to x"],
    ),
    ("archive-keygen", &["archive keygen --to {root}/LICENSE"]),
    (
        "archive-restore",
        &["archive restore {dir} --data-dir {root}/helm/millet/templates/tests --addr 127.0.0.1:7400"],
    ),
    (
        "archive-run",
        &[
            "archive run {dir}",
            "archive run {dir} --recipient age1wrong",
            "archive run s3://key:secret@bucket --unencrypted",
            "archive run {dir} --unencrypted",
        ],
    ),
    ("archive-status", &["archive status {root}/helm"]),
    (
        "new",
        &[
            "new hello {dir}/my-grains --millet-path {root}",
            "new hello {dir}/my-grains --millet-path {root}",
            "new hello {dir}/other --millet-git https://example.org/millet.git -o json",
            "new game {dir}/tap-race --millet-path {root}",
            "new react {dir}/tap-react --millet-path {root}",
            "new godot {dir}/tap-godot --millet-path {root}",
            "new hello {dir}/third",
            "new hello {dir}/third --millet-path {dir}",
            "new godot {dir}/test --millet-path {root}",
        ],
    ),
    ("dev", &["dev {dir}/nowhere"]),
    (
        "sdk-csharp",
        &[
            "* sdk csharp {root}/server/tests/cluster/player.rs --out {dir}/Api.cs",
            "sdk csharp {root}/server/tests/cluster/player.rs --namespace Game.Api",
            "sdk csharp {root}/server/tests/cluster/player.rs --namespace my-game",
            "sdk csharp {root}/server/tests/cluster/player.rs --out {dir}/tap-godot/README.md",
        ],
    ),
    (
        "sdk-gdscript",
        &[
            "* sdk gdscript {root}/server/tests/cluster/player.rs --out {dir}/api.gd",
            "sdk gdscript {root}/server/tests/cluster/player.rs --class-name GameApi",
            "sdk gdscript {root}/server/tests/cluster/player.rs --class-name my-game",
            "sdk gdscript {root}/server/tests/cluster/player.rs --out {dir}/tap-godot/godot/net.gd",
        ],
    ),
    (
        "sdk-typescript",
        &[
            "* sdk typescript {root}/server/tests/cluster/player.rs --out {dir}/routes.ts",
            "sdk typescript {root}/server/tests/cluster/player.rs",
            "sdk typescript {root}/ctl/tests/support/purse.rs",
            "sdk typescript /no/such/file.proto",
            "sdk typescript {root}/server/tests/cluster/player.rs --out {dir}/tap-react/web/src/useSession.ts",
        ],
    ),
    (
        "sdk-install",
        &[
            "sdk install typescript {dir}/tap-react/web --replace",
            "sdk install godot {dir}/tap-godot/godot",
            "sdk install godot {dir}/tap-godot/godot --replace",
            "sdk install godot {dir}/tap-godot/godot --replace -o name",
            "sdk install godot {dir}/tap-godot",
            "sdk install godot {dir}/tap-godot/godot/addons",
            "sdk install godot {dir}/tap-godot/src",
            "sdk install godot {dir}/tap-race",
            "sdk install typescript {dir}",
            "sdk install typescript {dir}/tap-react/web/millet-client",
            "sdk install godot {dir}/nowhere",
        ],
    ),
];
