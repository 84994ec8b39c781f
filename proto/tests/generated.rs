//! `generated/` is what the contracts in `proto/` compile to. It is checked in, so that no user builds a compiler for
//! them. After a change of a contract: `cargo xtask bless`.

use std::{collections::BTreeMap, ffi::OsString, fmt::Write as _, fs, path::Path};

use prost::Message as _;
use protox::prost_reflect::DescriptorPool;
use tonic_prost_build::manual;

#[test]
fn the_golden_wire_code_is_what_the_contracts_compile_to() {
    let (kept, fresh) = (Path::new("generated"), tempfile::tempdir().expect("a folder"));
    if millet_testkit::is_blessing() {
        generate(kept).expect("the contracts compile");
    }
    generate(fresh.path()).expect("the contracts compile");
    let (kept, fresh) = (files(kept), files(fresh.path()));
    assert!(kept.keys().eq(fresh.keys()), "{:?} are checked in, {:?} generated", kept.keys(), fresh.keys());
    for (name, bytes) in &fresh {
        let again = "cargo xtask bless";
        assert!(kept[name] == *bytes, "generated/{} is out of date; write it again: {again}", name.display());
    }
}

fn files(folder: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry"));
    entries.map(|entry| (entry.file_name(), fs::read(entry.path()).expect("a file"))).collect()
}

/// Compiles the contracts, and writes down which fields of each message repeat (`src/codec.rs`).
fn generate(out: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let files = FILES.map(|f| format!("{f}.proto"));
    let mut compiler = protox::Compiler::new(["proto"])?;
    // With their comments: reflection and the documentation show them.
    compiler.include_imports(true).include_source_info(true).open_files(&files)?;
    let set = compiler.file_descriptor_set();
    // Encoded by the compiler: prost would drop the permissions, which are extensions.
    fs::write(out.join("millet.bin"), compiler.encode_file_descriptor_set())?;
    fs::write(out.join("permissions.rs"), permissions(&compiler.descriptor_pool()))?;
    fs::write(
        out.join("shapes.rs"),
        shapes(&prost_types::FileDescriptorSet::decode(&*set.encode_to_vec())?),
    )?;
    let mut prost = tonic_prost_build::Config::new();
    prost.enable_type_names();
    tonic_prost_build::configure()
        .out_dir(out)
        .bytes(".")
        .codec_path("crate::codec::Bounded")
        .compile_fds_with_config(set, prost)?;
    for file in ["millet.v1.rs", "millet.admin.v1.rs"].map(|name| out.join(name)) {
        fs::write(&file, box_unary_calls(&fs::read_to_string(&file)?))?;
    }
    lanes(out);
    Ok(())
}

/// Leads the unary calls of tonic's clients and servers through `src/unary.rs`. Each method begins by making its codec.
fn box_unary_calls(code: &str) -> String {
    const CODEC: &str = "let codec = crate::codec::Bounded::default();";
    let mut parts = code.split(CODEC);
    let mut boxed = parts.next().expect("a first part").to_owned();
    for method in parts {
        let is_served = method.contains("grpc.unary(method, req)");
        boxed += if is_served { "let (method, codec) = crate::unary::boxed(method);" } else { CODEC };
        boxed += &method.replace("self.inner.unary(", "crate::unary::call(&mut self.inner, ");
    }
    let [servers, clients] = ["unary::boxed(", "unary::call("].map(|call| boxed.matches(call).count());
    assert!(servers > 0 && servers == clients, "tonic generates other code now: adapt this function");
    boxed
}

const FILES: [&str; 23] = [
    "common",
    "links",
    "meta",
    "raft",
    "state",
    "peer",
    "members",
    "steer",
    "inspect",
    "millet/admin/v1/permission",
    "millet/admin/v1/common",
    "millet/admin/v1/client",
    "millet/admin/v1/cluster",
    "millet/admin/v1/node",
    "millet/admin/v1/grain",
    "millet/admin/v1/history",
    "millet/admin/v1/placement",
    "millet/admin/v1/reminder",
    "millet/admin/v1/inbox",
    "millet/admin/v1/index",
    "millet/admin/v1/data",
    "millet/admin/v1/store",
    "millet/admin/v1/task",
];

/// The service `Peer` once more, with frames that the transport reads and writes itself (`src/frame.rs`).
fn lanes(out: &Path) {
    let frame = "crate::frame::Frame";
    let lane =
        manual::Method::builder().name("lane").route_name("Lane").client_streaming().server_streaming();
    let lane = lane.input_type(frame).output_type(frame).codec_path("crate::frame::Frames").build();
    let peer = manual::Service::builder().package("millet.v1").name("Peer").method(lane).build();
    manual::Builder::new().out_dir(out).compile(&[peer]);
}

/// Every method that declares what its caller must be allowed to do.
fn permissions(pool: &DescriptorPool) -> String {
    let option = pool.get_extension_by_name("millet.admin.v1.permission").expect("permission.proto has it");
    let mut text = String::from("const DECLARED: &[(&str, i32)] = &[\n");
    for service in pool.services() {
        for method in service.methods() {
            let options = method.options();
            if options.has_extension(&option) {
                let level = options.get_extension(&option).as_enum_number().expect("an enum");
                writeln!(text, "({:?}, {level}),", format!("/{}/{}", service.full_name(), method.name()))
                    .expect("a string");
            }
        }
    }
    text + "];\n"
}

/// The fields of every message that repeat or hold messages; which messages are requests.
fn shapes(set: &prost_types::FileDescriptorSet) -> String {
    let mut messages = Vec::new();
    let mut requests = std::collections::BTreeSet::new();
    for file in &set.file {
        let package = format!(".{}", file.package());
        file.message_type.iter().for_each(|m| gather(&package, m, &mut messages));
        let methods = file.service.iter().flat_map(|s| &s.method);
        requests.extend(methods.map(|m| m.input_type().to_owned()));
    }
    let index = |name: &str| messages.iter().position(|(n, _)| n == name).expect("a message of the set");
    let mut text = String::from("const SHAPES: &[Shape] = &[\n");
    for (name, message) in &messages {
        let request = requests.contains(name);
        write!(text, "Shape {{ name: {:?}, request: {request}, fields: &[", &name[1..]).expect("a string");
        for field in &message.field {
            use prost_types::field_descriptor_proto::{Label, Type};
            let repeated = field.label() == Label::Repeated;
            let inner = (field.r#type() == Type::Message).then(|| index(field.type_name()));
            if inner.is_some() || repeated {
                let number = field.number();
                let packs = inner.is_none() && !matches!(field.r#type(), Type::String | Type::Bytes);
                write!(
                    text,
                    "Field {{ number: {number}, repeated: {repeated}, packs: {packs}, message: {inner:?} }},"
                )
                .expect("a string");
            }
        }
        text.push_str("] },\n");
    }
    text + "];\n"
}

type Messages<'a> = Vec<(String, &'a prost_types::DescriptorProto)>;

fn gather<'a>(parent: &str, message: &'a prost_types::DescriptorProto, to: &mut Messages<'a>) {
    let name = format!("{parent}.{}", message.name());
    message.nested_type.iter().for_each(|inner| gather(&name, inner, to));
    to.push((name, message));
}
