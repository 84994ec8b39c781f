//! Accounts: logins by device, password, provider or refresh token, and a profile for every user.
//!
//! Clients log in at [`Login`]. A credential is a grain whose key is a hash of the device's secret, the login name
//! or the identity, so it belongs to one user. It changes in one transaction with that user's [`Account`].

mod apple_code;
mod bans;
mod credentials;
mod email;
mod import;
mod imported_hash;
mod limits;
mod logins;
mod lookup;
mod password_rules;
mod passwords;
mod profile;
pub mod providers;
mod refresh;
mod secrets;
mod settings;
mod verify;

pub(crate) use bans::keep_ban;
pub(crate) use credentials::Credential;
pub use import::{ImportReport, ImportedUser};
pub(crate) use limits::{Limits, is_unknown_method, of_user as limits_of_user};
pub(crate) use logins::login::{Import, ImportUser};
pub use logins::{DeviceLogin, Login, LoginRef, LoginService, Refreshed};
pub(crate) use lookup::is_installed;
pub use lookup::{display_names, exists, user_by_link, user_by_name};
pub(crate) use passwords::Hasher;
pub use profile::{Account, AccountRef, AccountService, Device, ImportOutcome, ImportedBan, Link, Profile};
pub use refresh::Session;
pub(crate) use settings::Settings;
pub(crate) use verify::confirm_password;
