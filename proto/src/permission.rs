//! What each method of the admin listener asks of its caller, as the contracts declare it.

pub use crate::admin::Permission;

include!("../generated/permissions.rs");

/// What the caller of this method (`/package.Service/Method`) must be allowed to do; `None`: nobody may call it
/// on the admin listener.
pub fn needed(path: &str) -> Option<Permission> {
    let (_, level) = DECLARED.iter().find(|(declared, _)| *declared == path)?;
    Permission::try_from(*level).ok().filter(|p| *p != Permission::Unspecified)
}

/// Every method that declares one.
pub fn declared() -> impl Iterator<Item = (&'static str, Permission)> {
    DECLARED.iter().filter_map(|(path, _)| Some((*path, needed(path)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_of_the_admin_listener_have_their_permission_and_others_none() {
        assert_eq!(needed("/millet.v1.Members/Status"), Some(Permission::View));
        assert_eq!(needed("/millet.v1.Members/Remove"), Some(Permission::Destroy));
        assert_eq!(needed("/millet.v1.Peer/Lane"), None);
        assert_eq!(needed("/millet.v1.MemberSteps/Retire"), None);
        assert_eq!(needed("/millet.v1.Members/Nothing"), None);
    }

    /// A service of which one method declares a permission is one of the admin listener: all of its methods do.
    #[test]
    fn no_method_of_an_admin_service_lacks_its_permission() {
        let set: prost_types::FileDescriptorSet =
            prost::Message::decode(crate::DESCRIPTORS).expect("our own descriptors");
        let mut admin = 0;
        for file in &set.file {
            for service in &file.service {
                let name = format!("/{}.{}/", file.package(), service.name());
                let is_admin = file.package() == "millet.admin.v1"
                    || declared().any(|(path, _)| path.starts_with(&name));
                for method in service.method.iter().filter(|_| is_admin) {
                    assert!(needed(&format!("{name}{}", method.name())).is_some(), "{name}{}", method.name());
                    admin += 1;
                }
            }
        }
        assert_eq!(declared().count(), admin);
        assert!(admin >= 30, "{admin}");
    }
}
