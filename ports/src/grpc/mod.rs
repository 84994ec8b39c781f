//! Shared code of the gRPC ports `api`, `admin` and `peer`. It binds no socket and knows no grain.
//!
//! - Connection guards: [`Prompt`] (preface timeout), [`Calm`] (control frame limit), [`Seats`] (connection limit).
//! - Requests: [`frame`], [`timeout`], and [`Repair`], which corrects tonic's status codes.
//! - Standard services: [`Health`] and reflection.

mod connection_limit;
pub mod frame;
mod frame_limit;
mod goaway_filter;
mod health;
mod http2;
mod preface;
mod principal;
#[cfg(feature = "reflection")]
mod reflection;
mod rejects;
mod repair;
mod reset_limit;
mod standard_services;
pub mod timeout;

pub use connection_limit::Seats;
pub use frame::{discard, discard_request};
pub use frame_limit::{CONTROL_FRAMES, CONTROL_FRAMES_PER_SECOND, Calm};
pub use health::{Health, health_service};
pub use preface::{FIRST_BYTES, HTTP1_ANSWER, HTTP1_HEAD, Opening, Prompt};
pub use principal::{Authenticated, Principal};
#[cfg(feature = "reflection")]
pub use reflection::add_reflection;
pub use rejects::{Reject, Rejects};
pub use repair::{Repair, Repaired};
pub use standard_services::Questions;
