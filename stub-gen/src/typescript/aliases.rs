//! Follows the aliases in a method's return type, to find what clients get when the method succeeds. For the node
//! itself the compiler does this (`millet_client::codec::returned`).

use std::rc::Rc;

use syn::{GenericArgument, PathArguments, Type};

use super::items::{Body, Declared, FullPath, Items};
use crate::spelling;

/// Aliases may form a circle in sources that do not compile.
const STEPS: usize = 64;

/// A type, with what its names mean where it is written.
#[derive(Clone)]
pub(super) struct Scoped<'a> {
    pub(super) ty: &'a Type,
    pub(super) module: &'a [String],
    /// The parameters of the alias that it is written in.
    pub(super) parameters: Rc<Vec<(String, Self)>>,
}

impl<'a> Scoped<'a> {
    /// The `T` of Millet's `Later<T>`, or else this type.
    pub(super) fn answer(self, items: &'a Items) -> Self {
        let is_own = self.expand(items).is_none_or(|(path, _)| items.types.contains_key(&path));
        Self { ty: spelling::inside_later(self.ty).filter(|_| !is_own).unwrap_or(self.ty), ..self }
    }

    /// The `T` of a `Result<T, E>` whose two sides clients get apart.
    pub(super) fn success(&self, items: &'a Items) -> Option<Self> {
        let is_foreign = |path: &FullPath, names: &[&str]| {
            !items.types.contains_key(path) && path.last().is_some_and(|last| names.contains(&last.as_str()))
        };
        let (path, sides) =
            self.expand(items).filter(|(path, _)| is_foreign(path, &["Result", "CallResult"]))?;
        if is_foreign(&path, &["CallResult"]) {
            return sides.first().cloned();
        }
        let [ok, error] = &sides[..] else { return None };
        let passes =
            error.expand(items).is_some_and(|(path, _)| is_foreign(&path, &["CallError", "PlatformError"]));
        (passes || spelling::is_named_result(self.ty)).then(|| ok.clone())
    }

    /// The path and the arguments of the type behind all aliases.
    fn expand(&self, items: &'a Items) -> Option<(FullPath, Vec<Self>)> {
        let mut at = self.clone();
        for _ in 0..STEPS {
            while let Type::Paren(inner) = at.ty {
                at.ty = &inner.elem;
            }
            let Type::Path(syn::TypePath { qself: None, path }) = at.ty else { return None };
            if let Some((_, given)) = at.parameters.iter().find(|(name, _)| path.is_ident(name)) {
                at = given.clone();
                continue;
            }
            let full = items.resolve(at.module, path);
            let mut given = arguments(path).into_iter().map(|ty| Self { ty, ..at.clone() });
            let Some((alias, Declared { body: Body::Alias(ty), generics, .. })) =
                items.types.get_key_value(&full)
            else {
                return Some((full, given.collect()));
            };
            let mut inner = Self { ty, module: alias.split_last()?.1, parameters: Rc::default() };
            for parameter in generics.type_params() {
                let value = given
                    .next()
                    .or_else(|| Some(Self { ty: parameter.default.as_ref()?, ..inner.clone() }))?;
                Rc::make_mut(&mut inner.parameters).push((parameter.ident.to_string(), value));
            }
            at = inner;
        }
        None
    }
}

/// The types in the angle brackets at the end of a path.
pub(super) fn arguments(path: &syn::Path) -> Vec<&Type> {
    let Some(PathArguments::AngleBracketed(list)) = path.segments.last().map(|last| &last.arguments) else {
        return Vec::new();
    };
    list.args.iter().filter_map(|a| if let GenericArgument::Type(ty) = a { Some(ty) } else { None }).collect()
}
