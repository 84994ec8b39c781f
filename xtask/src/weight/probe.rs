//! Writes the user's programs whose compiled functions `cargo xtask weight` counts.

/// A program that has one grain type with one method, and so many more of each. Its `main` calls every method.
#[derive(Clone, Copy)]
pub struct Probe {
    /// Each has one state and one method.
    pub grain_types: usize,
    /// Each takes and returns a number.
    pub methods: usize,
    /// Each has three fields, and is the argument and the result of a method of its own.
    pub structs: usize,
}

impl Probe {
    /// The crates that the program names.
    pub const CRATES: [&str; 4] = ["anyhow", "millet", "serde", "tokio"];

    /// The text of its `main.rs`.
    pub fn source(self) -> String {
        let (mut items, mut hosts, mut calls) = (String::new(), String::new(), String::new());
        let mut more = String::new();
        for n in 1..=self.methods {
            more += &adder(&format!("add{n}"));
            calls += &format!("node.get::<G0>(1).add{n}(1).await?;\n");
        }
        for n in 1..=self.structs {
            items += "#[derive(Default, serde::Serialize, serde::Deserialize)]\n";
            items += &format!("pub struct S{n} {{ name: String, count: u64, rare: bool }}\n");
            more += &format!(
                "async fn put{n}(&mut self, item: S{n}) -> S{n} {{ *self.sum += item.count; item }}\n"
            );
            calls += &format!("node.get::<G0>(1).put{n}(S{n}::default()).await?;\n");
        }
        for n in 0..=self.grain_types {
            let methods = adder("add") + if n == 0 { &more } else { "" };
            items +=
                &format!("#[derive(Grain)] pub struct G{n} {{ #[state(\"sum\")] sum: Persistent<u64> }}\n");
            items +=
                &format!("#[millet::grain(name = \"probe.G{n}\", key = int)] impl G{n} {{\n{methods}}}\n");
            hosts += &format!(".grain::<G{n}>()");
            calls += &format!("node.get::<G{n}>(1).add(1).await?;\n");
        }
        format!(
            "use millet::all::*;\n{items}#[tokio::main]\nasync fn main() -> anyhow::Result<()> {{\n\
             let node = Node::builder().in_memory(){hosts}.start().await?;\n{calls}node.shutdown().await;\nOk(())\n}}\n"
        )
    }
}

fn adder(name: &str) -> String {
    format!("async fn {name}(&mut self, n: u64) -> u64 {{ *self.sum += n; *self.sum }}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_is_called_and_every_grain_type_is_hosted() {
        let source = Probe { grain_types: 1, methods: 2, structs: 3 }.source();
        let counts = ["(&mut self", "node.get::<", ".grain::<", "serde::Serialize"];
        assert_eq!(counts.map(|text| source.matches(text).count()), [7, 7, 2, 3]);
    }
}
