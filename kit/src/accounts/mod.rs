//! Accounts: logins by device or password, and a profile for every user, also one who came with an issuer's token.
//!
//! Clients log in at [`Login`]. A credential is a grain whose key is a hash of the device's secret or of the login
//! name, so it belongs to one user. It changes in one transaction with that user's [`Account`].

mod credentials;
mod limits;
mod logins;
mod password_rules;
mod passwords;
mod profile;
mod settings;
mod verify;

pub(crate) use credentials::Credential;
pub(crate) use limits::Limits;
pub use logins::{DeviceLogin, Login, LoginRef, LoginService};
pub(crate) use passwords::Hasher;
pub use profile::{Account, AccountRef, AccountService, Device, Profile};
pub(crate) use settings::Settings;
