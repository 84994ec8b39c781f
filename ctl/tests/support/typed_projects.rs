//! As `typed`, for the verbs that work on a project and ask no node.

pub const VERBS: &[(&str, &[&str])] = &[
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
        ],
    ),
    ("dev", &["dev {dir}/nowhere"]),
    (
        "sdk-csharp",
        &[
            "* sdk csharp {root}/server/tests/cluster/player.rs --out {dir}/Api.cs",
            "sdk csharp {root}/server/tests/cluster/player.rs --namespace Game.Api",
            "sdk csharp {root}/server/tests/cluster/player.rs --namespace my-game",
        ],
    ),
    (
        "sdk-gdscript",
        &[
            "* sdk gdscript {root}/server/tests/cluster/player.rs --out {dir}/api.gd",
            "sdk gdscript {root}/server/tests/cluster/player.rs --class-name GameApi",
            "sdk gdscript {root}/server/tests/cluster/player.rs --class-name my-game",
        ],
    ),
    (
        "sdk-typescript",
        &[
            "* sdk typescript {root}/server/tests/cluster/player.rs --out {dir}/routes.ts",
            "sdk typescript {root}/server/tests/cluster/player.rs",
            "sdk typescript {root}/ctl/tests/support/purse.rs",
            "sdk typescript /no/such/file.proto",
        ],
    ),
    (
        "sdk-install",
        &[
            "sdk install typescript {dir}",
            "sdk install godot {dir}",
            "sdk install godot {dir}",
            "sdk install godot {dir} --replace -o name",
            "sdk install godot {dir}/nowhere",
        ],
    ),
];
