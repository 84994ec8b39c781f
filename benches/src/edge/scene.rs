//! A hundred entities that move. `benches/peers/edge/colyseus.js` has the same.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What the clients see.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Scene {
    entities: BTreeMap<String, Entity>,
    /// A numbered message, by which clients know that they have seen all steps before it.
    note: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Entity {
    name: String,
    x: u16,
    y: u16,
}

impl Default for Scene {
    fn default() -> Self {
        let entity = |n| (format!("e{n:02}"), Entity { name: format!("Player-{n}"), x: 0, y: 0 });
        Self { entities: (0..100).map(entity).collect(), note: String::new() }
    }
}

impl Scene {
    /// A number moves all entities to that step. Any other line is the note.
    pub fn change(&mut self, line: &str) {
        let Ok(step) = line.parse::<usize>() else { return line.clone_into(&mut self.note) };
        for (n, entity) in self.entities.values_mut().enumerate() {
            (entity.x, entity.y) = (((n * 19 + step * 3) % 1920) as u16, ((n * 37 + step * 2) % 1080) as u16);
        }
    }

    /// The coordinates alone, two bytes each.
    pub fn coordinates(&self) -> Vec<u8> {
        self.entities.values().flat_map(|it| [it.x, it.y]).flat_map(u16::to_be_bytes).collect()
    }
}
