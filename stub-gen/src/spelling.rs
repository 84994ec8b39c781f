//! What the macro reads from the way a type is written. Any name may be an alias, so nothing here may decide whether a
//! turn has failed. A wrong guess must end in a compiler error.

use syn::Type;

/// The last segment of a type's path, or nothing.
pub(crate) fn last_name(ty: &Type) -> String {
    match ty {
        Type::Group(group) => last_name(&group.elem),
        Type::Path(path) => path.path.segments.last().map(|last| last.ident.to_string()).unwrap_or_default(),
        _ => String::new(),
    }
}

/// Whether callers get the two sides of this type apart, if it is a `Result`. Released programs get it whole under any
/// other name, in parentheses, and from a macro's `$ty`.
pub(crate) fn is_named_result(ty: &Type) -> bool {
    matches!(ty, Type::Path(_)) && last_name(ty) == "Result"
}

/// Whether it is written as a standard type that is no `Result`, no page and no error of the platform.
pub(crate) fn looks_standard(ty: &Type) -> bool {
    const NAMES: &str = "bool u8 u16 u32 u64 usize i8 i16 i32 i64 f32 f64 String Option Vec BTreeMap HashMap";
    let name = last_name(ty);
    matches!(ty, Type::Tuple(_) | Type::Array(_)) || NAMES.split(' ').any(|known| known == name)
}

/// The `T` of a type that is written `Later<T>`.
pub(crate) fn inside_later(ty: &Type) -> Option<&Type> {
    match ty {
        Type::Group(group) => inside_later(&group.elem),
        Type::Path(path) => {
            let last = path.path.segments.last().filter(|last| last.ident == "Later")?;
            let syn::PathArguments::AngleBracketed(given) = &last.arguments else { return None };
            let [syn::GenericArgument::Type(inside)] = Vec::from_iter(&given.args)[..] else { return None };
            Some(inside)
        }
        _ => None,
    }
}
