//! Two builds of a plain type and of a hot one. Only the second build has indexes.

use std::time::Duration;

use millet::all::*;
use serde::{Deserialize, Serialize};

/// A change of one grain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Edit {
    /// Replaces the keys of its state.
    Keys(Vec<u64>),
    /// Changes its state, and no key.
    Touch,
    Clear,
    /// Replaces its write-behind state.
    Behind(Vec<u64>),
    /// Sets or removes a row of both tables.
    Row(u64, Option<Vec<u64>>),
    ClearTables,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Value {
    pub keys: Vec<u64>,
    touched_count: u64,
}

/// One type of one build. Without `index`, the attributes are left out.
macro_rules! grain_type {
    ($module:ident, $name:tt, $options:expr $(, $index:ident)?) => {
        pub mod $module {
            use super::*;

            #[derive(Grain)]
            #[grain(options = $options)]
            pub struct Shelf {
                #[state("state")]
                $(#[$index(STATE: u64 = |value| value.keys.clone(), show: usize = |value| value.keys.len())])?
                state: Persistent<Value>,
                #[state("behind", write_behind(Duration::from_millis(200)))]
                $(#[$index(BEHIND: u64 = |value| value.keys.clone(), show: usize = |value| value.keys.len())])?
                behind: Persistent<Value>,
                #[state("whole")]
                $(#[$index(WHOLE: u64 = |(_, keys)| keys.clone(), show: usize = |(_, keys)| keys.len())])?
                whole: Table<u64, Vec<u64>>,
                #[state("paged")]
                $(#[$index(PAGED: u64 = |(_, keys)| keys.clone(), show: usize = |(_, keys)| keys.len())])?
                paged: PagedTable<u64, Vec<u64>>,
            }

            #[millet::grain(name = $name, key = int)]
            impl Shelf {
                async fn edit(&mut self, ctx: &Ctx<Self>, edit: Edit) -> Result<(), PlatformError> {
                    match edit {
                        Edit::Keys(keys) => self.state.keys = keys,
                        Edit::Touch => self.state.touched_count += 1,
                        Edit::Clear => self.state.clear(ctx).await?,
                        Edit::Behind(keys) => self.behind.keys = keys,
                        Edit::Row(row, Some(keys)) => {
                            self.whole.insert(row, keys.clone());
                            self.paged.insert(row, keys).await?;
                        }
                        Edit::Row(row, None) => {
                            self.whole.remove(&row);
                            self.paged.remove(&row).await?;
                        }
                        Edit::ClearTables => {
                            self.whole.clear();
                            self.paged.clear().await?;
                        }
                    }
                    Ok(())
                }

                async fn pass_on(&mut self, ctx: &Ctx<Self>, to: u64, edit: Edit) -> Result<(), PlatformError> {
                    ctx.send::<ShelfService>(to).edit(edit)
                }

                /// Makes the edit here, and in `other` twice. With `gives_up`, it then fails.
                #[transaction]
                async fn share(&mut self, ctx: &Ctx<Self>, other: Option<u64>, edit: Edit, gives_up: bool) -> CallResult<()> {
                    self.edit(ctx, edit.clone()).await?;
                    if let Some(other) = other {
                        ctx.get::<ShelfService>(other).share(None, edit, false).await?;
                        ctx.get::<ShelfService>(other).share(None, Edit::Touch, false).await?;
                    }
                    if gives_up { Err(CallError::App("given up".into())) } else { Ok(()) }
                }
            }
        }
    };
}

fn with_history() -> GrainOptions {
    GrainOptions::default().history(Duration::from_hours(24))
}

grain_type!(old_plain, "indexed.Plain", GrainOptions::sharded(4));
grain_type!(old_hot, "indexed.Hot", with_history().hot());
grain_type!(plain, "indexed.Plain", GrainOptions::sharded(4), index);
grain_type!(hot, "indexed.Hot", with_history().hot(), index);

pub fn without_indexes(node: NodeBuilder) -> NodeBuilder {
    node.build_name("old").reminders().grain::<old_plain::Shelf>().grain::<old_hot::Shelf>()
}

pub fn with_indexes(node: NodeBuilder) -> NodeBuilder {
    node.build_name("new").reminders().grain::<plain::Shelf>().grain::<hot::Shelf>()
}
