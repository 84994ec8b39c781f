//! The calls of Windows. Each handle and buffer has an owner that frees it, and no pointer leaves its file.

#![allow(unsafe_code, reason = "std lacks these calls, and windows-sys only declares them")]

mod access;
mod call;
mod console;
mod files;
pub mod inherited;
mod processes;

pub use access::*;
pub use console::*;
pub use files::*;
pub use processes::*;
