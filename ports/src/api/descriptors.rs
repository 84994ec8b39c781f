//! Protobuf descriptors of contract-first interfaces. Two builds may have different files of the same name, so each
//! descriptor set has its own pool. Reflection gets one merged set with unique file names.

use std::collections::HashMap;

use prost_reflect::{
    DescriptorError, DescriptorPool, DynamicMessage, ReflectMessage as _, Value,
    prost::{Message as _, encoding},
    prost_types::FileDescriptorProto,
};

/// The sets of files, each with its pool.
#[derive(Debug, Default)]
pub(crate) struct Descriptors(Vec<(&'static [u8], DescriptorPool)>);

impl Descriptors {
    /// The pool of an encoded set of files. Interfaces of one build share it.
    pub(crate) fn pool(&mut self, set: &'static [u8]) -> Result<DescriptorPool, DescriptorError> {
        if let Some((_, pool)) = self.0.iter().find(|(known, _)| *known == set) {
            return Ok(pool.clone());
        }
        let pool = DescriptorPool::decode(set)?;
        self.0.push((set, pool.clone()));
        Ok(pool)
    }

    /// Whether a contract declares this method as streaming.
    pub(crate) fn streams(&self, service: &str, method: &str) -> bool {
        let services = self.0.iter().filter_map(|(_, pool)| pool.get_service_by_name(service));
        let mut methods = services.flat_map(|s| s.methods().collect::<Vec<_>>());
        methods.any(|m| m.name() == method && (m.is_client_streaming() || m.is_server_streaming()))
    }

    /// Merges all files into one encoded set, imports first, with custom options. A second, different `common.proto`
    /// becomes `2/common.proto`, also in the files that import it.
    pub(crate) fn merged(&self) -> Vec<u8> {
        let mut set = Vec::new();
        let mut known: HashMap<String, Vec<u8>> = HashMap::new();
        for (_, pool) in &self.0 {
            let mut renamed = HashMap::new();
            for file in pool.files() {
                let (mut name, mut encoded) = (file.name().to_owned(), file.encode_to_vec());
                if file.dependencies().any(|d| renamed.contains_key(d.name())) {
                    encoded = with_names(&encoded, &name, &renamed);
                }
                for n in 2.. {
                    match known.get(&name) {
                        Some(same) if *same == encoded => break,
                        None => {
                            encoding::bytes::encode(1, &encoded, &mut set);
                            known.insert(name.clone(), encoded);
                            break;
                        }
                        Some(_) => {
                            name = format!("{n}/{}", file.name());
                            encoded = with_names(&encoded, &name, &renamed);
                        }
                    }
                }
                if name != file.name() {
                    renamed.insert(file.name().to_owned(), name);
                }
            }
        }
        set
    }
}

/// Renames an encoded file and its imports.
fn with_names(file: &[u8], name: &str, imports: &HashMap<String, String>) -> Vec<u8> {
    let mut read = DynamicMessage::new(FileDescriptorProto::default().descriptor());
    if read.merge(file).is_err() {
        return file.to_vec();
    }
    read.set_field_by_name("name", Value::String(name.to_owned()));
    if let Some(Value::List(all)) = read.get_field_by_name_mut("dependency") {
        for import in all.iter_mut() {
            if let Some(new) = import.as_str().and_then(|old| imports.get(old)) {
                *import = Value::String(new.clone());
            }
        }
    }
    read.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(files: &[(&str, &str, &[&str])]) -> &'static [u8] {
        let mut set = Vec::new();
        for (name, package, imports) in files {
            let file = FileDescriptorProto {
                name: Some((*name).to_owned()),
                package: Some((*package).to_owned()),
                dependency: imports.iter().map(|i| (*i).to_owned()).collect(),
                ..FileDescriptorProto::default()
            };
            encoding::bytes::encode(1, &file.encode_to_vec(), &mut set);
        }
        set.leak()
    }

    #[test]
    fn files_that_share_a_name_and_differ_get_names_of_their_own() {
        let mut all = Descriptors::default();
        let base = ("base.proto", "base", &[][..]);
        for files in [
            &[base, ("common.proto", "a", &["base.proto"]), ("a.proto", "a", &["common.proto"])][..],
            &[base, ("common.proto", "b", &["base.proto"]), ("b.proto", "b", &["common.proto"])],
            &[base, ("common.proto", "b", &["base.proto"]), ("c.proto", "c", &["common.proto"])],
        ] {
            all.pool(set(files)).expect("a good set");
        }
        let pool = DescriptorPool::decode(&all.merged()[..]).expect("one good set");
        let files: Vec<(String, Vec<String>)> = pool
            .files()
            .map(|f| (f.name().to_owned(), f.dependencies().map(|d| d.name().to_owned()).collect()))
            .collect();
        let files: Vec<(&str, &str)> =
            files.iter().map(|(f, d)| (&**f, d.first().map_or("", |d| &**d))).collect();
        let wanted = [
            ("base.proto", ""),
            ("common.proto", "base.proto"),
            ("a.proto", "common.proto"),
            ("2/common.proto", "base.proto"),
            ("b.proto", "2/common.proto"),
            ("c.proto", "2/common.proto"),
        ];
        assert_eq!(files, wanted);
    }
}
