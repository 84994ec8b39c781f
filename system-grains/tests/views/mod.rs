//! Views, as a program declares them and as its players see them.

mod controls;
mod faults;
mod grid;
mod hero;
mod hidden;
mod parts;
mod table;
mod watching;
