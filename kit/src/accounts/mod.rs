//! Accounts: logins by device or password, and a profile for every user, also one who came with an issuer's token.
//!
//! Clients log in at [`Login`]. A credential is a grain whose key is a hash of the device's secret or of the login
//! name, so it belongs to one user. It changes in one transaction with that user's [`Account`].

mod credentials;
mod logins;
mod passwords;
mod profile;
mod signups;

pub(crate) use credentials::Credential;
pub use logins::{Login, LoginRef, LoginService};
pub(crate) use passwords::{Hasher, Rounds};
pub use profile::{Account, AccountRef, AccountService, Profile};
pub(crate) use signups::{MaxSignups, Signups};
