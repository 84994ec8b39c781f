//! `cargo xtask image`: both Containerfiles, built as they are written. `cargo xtask kubernetes` runs them.
//! No registry is asked and nothing is compiled again. So there are two stand-ins: the images that the files begin with
//! are made of Debian's packages, and `cargo` in them brings the programs that the tests were built with.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use millet_process::said;
use serde_json::Value;

use crate::{
    apart::{self, Rights},
    cargo,
    chart::render::Helm,
};

/// How it is called.
pub const USAGE: &str = "       cargo xtask image";

/// Programs without which there is no image; `.ci/install long` installs them.
pub const TOOLS: [&str; 5] = ["buildah", "crun", "mmdebstrap", "openssl", "strip"];
/// What the images begin with: as much of `debian:…-slim` as a shell and the programs need. What runs on these packages
/// runs on all of them.
const PACKAGES: &str = "base-files,coreutils,dash,tar";
/// That image has no pages to read either.
const NO_PAGES: &str = "--dpkgopt=path-exclude=/usr/share/{doc,locale,man}/*";
/// What the first stages call. It refuses a context with what nobody wants in an image.
const CARGO: &str = r#"#!/bin/sh
for unwanted in .git rust-toolchain.toml; do
    if [ -e "$unwanted" ]; then echo "the build context has $unwanted"; exit 1; fi
done
# The programs of the tests have this feature whatever is asked for.
case "$*" in *,archive*) ;; *millet-ctl*) echo "the chart needs the feature archive"; exit 1 ;; esac
case "$*" in *"--profile dist"*) to=target/dist ;; *) to=target/release ;; esac
mkdir -p "$to" && cp /built/* "$to"
# The real image of Rust has this file, which the next stage copies.
mkdir -p /etc/ssl/certs && cp /built/ca-certificates.crt /etc/ssl/certs
"#;
/// The project that `milletctl new` makes, and where it would take Millet from.
const PROJECT: (&str, &str) = ("my-grains", "https://git.example/millet");
/// What it is called as an image of a cluster, as docs/deploy.md builds it.
pub const GRAINS: &str = "localhost/my-grains:1";
/// The same with the programs that were published last.
pub const PUBLISHED: &str = "localhost/my-grains:0";
/// What keeps the network of a pod.
pub const PAUSE: &str = "localhost/pause:1";
/// Where images lie for machines of `cargo xtask kubernetes`.
pub const ARCHIVES: &str = "target/image/archives";

/// Builds them; true if nothing is wrong.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    ensure!(options.is_empty(), "usage:\n{USAGE}");
    if let Some(lacks) = apart::missing(root, Rights::Root, &TOOLS) {
        return Ok(apart::skipped("image", &lacks));
    }
    make(root, &cargo::programs(root)?, None)?;
    Ok(true)
}

/// Builds every image with these programs, and that of a project with those that were published last; lays archives down.
pub fn make(root: &Path, bin: &Path, published: Option<&Path>) -> Result<()> {
    let helm = Helm::find(root)?;
    let shop = Shop::open(&root.join("target/image"))?;
    let step = |name: &str, start: Instant, seen: &str| {
        println!("image: {name:<9} ok      {:>5.1} s  {seen}", start.elapsed().as_secs_f64());
    };

    let start = Instant::now();
    let begin = shop.bases(&fs::read_to_string(root.join("Containerfile"))?)?;
    step("bases", start, &begin.join(", "));

    let start = Instant::now();
    shop.programs(bin)?;
    shop.build(root, "millet", &[])?;
    shop.build(root, "millet-realm", &["--target", "realm"])?;
    shop.fits("millet-realm", &helm.template(&[])?)?;
    step("build", start, "millet, and millet-realm as the chart starts it");

    let start = Instant::now();
    let (name, git) = PROJECT;
    let project = shop.dir.join(name);
    said(
        Command::new(bin.join("milletctl")).args(["new", "hello"]).arg(&project).args(["--millet-git", git]),
    )?;
    fs::create_dir_all(project.join(".git"))?;
    shop.build(&project, GRAINS, &[])?;
    shop.fits(GRAINS, &helm.template(&[&format!("program={{{name},node}}")])?)?;
    step("template", start, "what milletctl new writes, on top of millet");

    let start = Instant::now();
    let archives = root.join(ARCHIVES);
    let _from_before = fs::remove_dir_all(&archives);
    fs::create_dir_all(&archives).context("a folder for archives")?;
    shop.pause(&begin[0])?;
    for name in [PAUSE, GRAINS] {
        shop.save(name, &archives)?;
    }
    if let Some(bin) = published {
        shop.programs(bin)?;
        shop.build(root, "millet", &[])?;
        shop.build(&project, PUBLISHED, &[])?;
        shop.save(PUBLISHED, &archives)?;
    }
    step("archives", start, ARCHIVES);
    Ok(())
}

/// Unpacks packages of a suite of Debian's into an archive or a folder, without what people read.
pub fn debian(suite: &str, packages: &str, to: &Path) -> Result<()> {
    let mut command = Command::new("mmdebstrap");
    command.args(["--quiet", "--variant=extract", "--include", packages, NO_PAGES, suite]).arg(to);
    said(&mut command).map(drop).with_context(|| format!("packages of Debian's {suite}"))
}

/// Images in a folder of their own, which is removed with them.
struct Shop {
    dir: PathBuf,
}

impl Drop for Shop {
    fn drop(&mut self) {
        // What is left is removed at the next start.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

impl Shop {
    fn open(parent: &Path) -> Result<Self> {
        let dir = parent.join("work");
        let _from_before = fs::remove_dir_all(&dir);
        fs::create_dir_all(dir.join("tmp")).context("a folder for images")?;
        Ok(Self { dir })
    }

    /// Plain folders and chroot: neither mounts nor cgroups are needed to build.
    fn buildah(&self) -> Command {
        let mut command = Command::new("buildah");
        command.args(["--storage-driver", "vfs", "--root"]).arg(self.dir.join("images"));
        command.arg("--runroot").arg(self.dir.join("run"));
        command.env("TMPDIR", self.dir.join("tmp")).env("BUILDAH_ISOLATION", "chroot");
        command
    }

    /// Makes the images that a Containerfile takes from a registry; their names.
    fn bases(&self, file: &str) -> Result<Vec<String>> {
        let begins = file.lines().filter_map(|line| line.strip_prefix("FROM ")?.split(' ').next());
        let names: Vec<String> = begins.filter(|name| name.contains(':')).map(str::to_owned).collect();
        let suite = names.iter().find_map(|name| name.strip_prefix("debian:")?.strip_suffix("-slim"));
        let suite = suite.context("no stage of the Containerfile begins with debian:SUITE-slim")?;
        // Kept for the next time.
        let base = self.dir.with_file_name(format!("{suite}.tar"));
        if !base.exists() {
            debian(suite, PACKAGES, &self.dir.join("base.tar"))?;
            fs::rename(self.dir.join("base.tar"), &base)?;
        }
        let container = said(self.buildah().args(["from", "scratch"]))?;
        said(self.buildah().args(["add", "--quiet", container.trim()]).arg(&base).arg("/"))?;
        let image = said(self.buildah().args(["commit", "--quiet", "--rm", container.trim()]))?;
        said(self.buildah().args(["tag", image.trim()]).args(&names))?;
        Ok(names)
    }

    /// Lays out what `cargo` brings, without what only a debugger reads.
    fn programs(&self, bin: &Path) -> Result<()> {
        let (built, cargo) = (self.dir.join("built"), self.dir.join("cargo"));
        fs::write(&cargo, CARGO)?;
        fs::set_permissions(&cargo, fs::Permissions::from_mode(0o755))?;
        fs::create_dir_all(&built)?;
        let _from_before = fs::remove_file(built.join(PROJECT.0));
        for name in ["millet", "milletctl", "realm"] {
            said(Command::new("strip").arg("-o").arg(built.join(name)).arg(bin.join(name)))?;
        }
        // The client for S3 does not start without an authority, so there is one that has signed nothing.
        let mut authority = Command::new("openssl");
        authority.args(["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=nobody"]);
        said(
            authority.args(["-keyout", "../unused.key", "-out", "ca-certificates.crt"]).current_dir(&built),
        )?;
        // What the sample does, a project's own program does as well.
        fs::hard_link(built.join("realm"), built.join(PROJECT.0))?;
        Ok(())
    }

    /// Builds the Containerfile of a folder.
    fn build(&self, folder: &Path, name: &str, options: &[&str]) -> Result<()> {
        let mut build = self.buildah();
        build.args(["bud", "--pull-never", "--tag", name]).args(options);
        for (here, there) in [("built", "/built"), ("cargo", "/usr/local/bin/cargo")] {
            build.arg("--volume").arg(format!("{}:{there}:ro", self.dir.join(here).display()));
        }
        build.arg(folder);
        Ok(said(&mut build).map(drop)?)
    }

    /// Makes what keeps the network of a pod, out of what the others begin with.
    fn pause(&self, base: &str) -> Result<()> {
        let container = said(self.buildah().args(["from", "--pull-never", base]))?;
        let entry = ["config", "--entrypoint", r#"["/usr/bin/sleep","infinity"]"#];
        said(self.buildah().args(entry).arg(container.trim()))?;
        Ok(said(self.buildah().args(["commit", "--quiet", "--rm", container.trim(), PAUSE])).map(drop)?)
    }

    /// Writes an image to an archive that holds its name.
    fn save(&self, name: &str, archives: &Path) -> Result<()> {
        let file = archives.join(name.replace(['/', ':'], "-")).with_extension("tar");
        let to = format!("docker-archive:{}:{name}", file.display());
        Ok(said(self.buildah().args(["push", "--quiet", name, &to])).map(drop)?)
    }

    /// Started without a word, the image does what the chart starts, as the same user.
    fn fits(&self, name: &str, render: &str) -> Result<()> {
        let text = said(self.buildah().args(["inspect", "--type", "image", name]))?;
        let config = &serde_json::from_str::<Value>(&text)?["OCIv1"]["config"];
        let words = ["Entrypoint", "Cmd"].iter().filter_map(|key| config[key].as_array()).flatten().cloned();
        let command = format!("command: {}\n", Value::Array(words.collect()));
        let user = config["User"].as_str().and_then(|user| user.split(':').next()).unwrap_or_default();
        ensure!(render.contains(&command), "{name}: the chart starts something else than {command}");
        ensure!(
            render.contains(&format!("runAsUser: {user}\n")),
            "{name}: the chart has another user than {user:?}"
        );
        Ok(())
    }
}
