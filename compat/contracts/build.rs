//! Runs the generator over every contract here. What it makes is compiled with the tests; what it says is written
//! down for them. They could not call it themselves without building it a second time.

use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
};

use millet_stub_gen::proto::{self, configure};

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is set by cargo")?);
    let folder = |name: &str| -> Result<PathBuf, Box<dyn Error>> {
        let path = out.join(name);
        fs::create_dir_all(&path)?;
        Ok(path)
    };
    ["proto", "refused", "calls", "served", "versions"]
        .iter()
        .for_each(|f| println!("cargo:rerun-if-changed={f}"));

    configure().skip_streaming(true).compile(&contracts("proto")?, &["proto"])?;
    // Only one of its files is named; two others have services.
    let imports = [Path::new("proto/imports.proto")];
    configure().out_dir(folder("alone")?).compile(&imports, &["proto"])?;
    configure().imported_services(false).out_dir(folder("own")?).compile(&imports, &["proto"])?;
    configure()
        .hosting(false)
        .out_dir(folder("callers")?)
        .compile(&["proto/marks.proto", "proto/clients.proto"], &["proto"])?;
    for build in ["hero", "guild"] {
        let includes = [PathBuf::from("versions").join(build)];
        configure().out_dir(folder(build)?).compile(&[includes[0].join("service.proto")], &includes)?;
    }
    configure().out_dir(folder("served")?).compile(&["served/shop.proto"], &["served"])?;
    let arena = Path::new("../../stub-gen/tests/proto");
    configure().out_dir(folder("arena")?).compile(&[arena.join("arena.proto")], &[arena])?;

    typescript(&out.join("clients"), &["proto/clients.proto", "tests/generated/channel.rs"])?;
    typescript(&out.join("folder"), &["folder"])?;

    let said = folder("said")?;
    let say = |name: &str, made: Result<(), proto::Error>| {
        fs::write(said.join(name), made.map_or_else(|e| e.to_string(), |()| "accepted".to_owned()))
    };
    let refused = folder("refused")?;
    for file in contracts("refused")? {
        let name = file.file_name().and_then(|n| n.to_str()).ok_or("a name")?;
        say(name, configure().out_dir(&refused).compile(&[&file], &["refused"]))?;
    }
    let nothing_left = configure().skip_streaming(true).out_dir(folder("nothing")?);
    say("nothing left", nothing_left.compile(&["refused/only_service.proto"], &["refused"]))?;
    let calls = folder("calls")?;
    let call = |file: &str, includes: &[&str]| configure().out_dir(&calls).compile(&[file], includes);
    say("first call", call("calls/first.proto", &["calls"]))?;
    say("second call", call("calls/second.proto", &["calls"]))?;
    say("third call", call("calls/third.proto", &["calls"]))?;
    say("hidden", call("calls/second.proto", &["calls/hidden", "calls"]))?;
    say("not included", call("calls/first.proto", &["calls/hidden"]))?;
    say("missing", call("calls/fourth.proto", &["calls"]))?;
    Ok(())
}

/// Writes down the TypeScript of `paths`, and its warnings.
fn typescript(to: &Path, paths: &[&str]) -> Result<(), Box<dyn Error>> {
    paths.iter().for_each(|path| println!("cargo:rerun-if-changed={path}"));
    let module = millet_stub_gen::typescript::generate(paths, &[""; 0])?;
    fs::write(to.with_extension("ts"), module.code)?;
    let warnings: String = module.warnings.into_iter().map(|line| line + "\n").collect();
    Ok(fs::write(to.with_extension("warnings.txt"), warnings)?)
}

/// The contracts of a folder, in order of their names.
fn contracts(folder: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files = fs::read_dir(folder)?.map(|f| f.map(|f| f.path())).collect::<Result<Vec<_>, _>>()?;
    files.retain(|f| f.extension().is_some_and(|e| e == "proto"));
    files.sort();
    Ok(files)
}
