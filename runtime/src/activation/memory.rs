//! The memory that a grain takes along when it migrates: values by name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// What [`Grain::pack_memory`](crate::Grain::pack_memory) fills and [`Grain::unpack_memory`](crate::Grain::unpack_memory)
/// reads. Values travel as states are stored, as JSON; together they may have 4 MiB.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PackedMemory(BTreeMap<String, String>);

impl PackedMemory {
    /// Packs a value under a name.
    ///
    /// # Errors
    /// The value could not be read back as it is.
    pub fn put<T: Serialize + DeserializeOwned>(&mut self, name: &str, value: &T) -> Result<(), String> {
        let saved = millet_codec::json::save(value, None).map_err(|e| format!("{name}: {e}"))?;
        self.0.insert(name.to_owned(), saved.json);
        Ok(())
    }

    /// The value of this name. `None` if the grain comes from a build that does not pack it.
    ///
    /// # Errors
    /// The value does not fit `T`.
    pub fn get<T: Serialize + DeserializeOwned>(&self, name: &str) -> Result<Option<T>, String> {
        let load = |json: &String| millet_codec::json::load(json.as_bytes()).map(|loaded| loaded.value);
        self.0.get(name).map(load).transpose().map_err(|e| format!("{name}: {e}"))
    }
}

/// Lets grains of this type migrate with their memory: name the fields that go along, inside `impl Grain`. Their types
/// implement serde's `Serialize` and `Deserialize`. States and method timers go along without being named.
///
/// ```
/// millet::migrates!(bids);
/// ```
#[macro_export]
macro_rules! migrates {
    ($($field:ident),* $(,)?) => {
        const MIGRATES: bool = true;

        fn pack_memory(&mut self, _memory: &mut $crate::PackedMemory) -> ::core::result::Result<(), ::std::string::String> {
            $( _memory.put(::core::stringify!($field), &self.$field)?; )*
            ::core::result::Result::Ok(())
        }

        fn unpack_memory(&mut self, _memory: &$crate::PackedMemory) -> ::core::result::Result<(), ::std::string::String> {
            $( if let ::core::option::Option::Some(value) = _memory.get(::core::stringify!($field))? {
                self.$field = value;
            } )*
            ::core::result::Result::Ok(())
        }
    };
}
