//! Stored data: `milletctl data`, `store`, `inbox`, `index` and `task` on real nodes, and what programs do with the same grain.

mod caravan;
mod changes;
mod commands;
mod copies;
mod drawn_renames;
mod hero;
mod history;
mod inboxes;
mod indexes;
mod jobs;
mod programs;
mod refusals;
mod renames;
mod repair;
mod restore;
mod sends;
mod tasks;
mod unhosted;
