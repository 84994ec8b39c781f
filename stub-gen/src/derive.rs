//! `#[derive(Grain)]`: writes `impl Grain` from the attributes of a struct and its fields.
//!
//! Each `#[state]` field is both declared and visited, so none can be forgotten. The macro crate documents the attributes.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens as _, format_ident, quote, quote_spanned};
use syn::{
    Attribute, Data, DeriveInput, Error, Expr, Field, Ident, LitStr, Meta, Path, PathArguments, Token, Type,
    parse::{Parse, ParseStream},
    parse_quote,
    spanned::Spanned as _,
};

use crate::index::{INDEXES, Index};

/// Expands the derive; an error becomes a compiler error that names the fix.
pub fn expand(item: TokenStream) -> TokenStream {
    try_expand(item.clone()).unwrap_or_else(|error| {
        let (error, placeholder) = (error.into_compile_error(), placeholder(item));
        quote!(#error #placeholder)
    })
}

/// The impl of a refused type. Without one, each use of the type as a grain is a further error.
fn placeholder(item: TokenStream) -> Option<TokenStream> {
    let input = syn::parse2::<DeriveInput>(item).ok().filter(|input| input.generics.params.is_empty())?;
    let name = &input.ident;
    let (root, service) = Settings::read(&input.attrs).unwrap_or_default().root_and_service(name);
    Some(quote! {
        impl #root::rt::Grain for #name {
            type Service = #service;
            fn create(_: &mut #root::rt::Create<'_, Self>) -> Self {
                ::core::unreachable!()
            }
        }
    })
}

fn try_expand(item: TokenStream) -> syn::Result<TokenStream> {
    let DeriveInput { attrs, vis, ident: name, generics, data, .. } = syn::parse2(item)?;
    let (Data::Struct(data), true) = (data, generics.params.is_empty()) else {
        return Err(Error::new(
            name.span(),
            "this derive needs a struct without generics; write `impl Grain`",
        ));
    };
    let settings = Settings::read(&attrs)?;
    let (root, service) = settings.root_and_service(&name);
    // Users' expressions cannot name it, so they cannot declare a state that is not visited.
    let create = Ident::new("_create", Span::mixed_site());
    let (mut values, mut states, mut names) = (Vec::new(), Vec::new(), Vec::new());
    let (mut tasks, mut indexes, mut constants) = (None, Vec::new(), Vec::new());
    for (field, member) in data.fields.iter().zip(data.fields.members()) {
        let source = Source::read(field)?;
        let own = read_indexes(field, &source, &indexes)?;
        let value = match source {
            Source::State(state) => {
                state.claim_names(&mut names)?;
                states.push(member.clone());
                let stored_name = state.formerly.as_ref().unwrap_or(&state.name).value();
                constants
                    .extend(own.iter().map(|index| index.constant((&root, &service), &vis, &stored_name)));
                let declared = state.declare(&root, &field.ty, &create);
                let definitions = own.iter().map(|index| index.definition(&field.ty));
                match own.is_empty() {
                    true => declared,
                    false => {
                        quote!(#root::rt::indexes::with_indexes(#declared, || ::std::vec![#(#definitions),*]))
                    }
                }
            }
            Source::Tasks if tasks.replace(member.clone()).is_some() => {
                return Err(Error::new_spanned(
                    field,
                    "a grain has one field for all its tasks; remove this one",
                ));
            }
            Source::Tasks => {
                states.push(member.clone());
                quote_spanned!(field.ty.span()=> #root::rt::tasks::Tasks::declare(#create))
            }
            Source::Resource => quote_spanned!(field.ty.span()=> #create.resource()),
            Source::Value(value) => value,
        };
        values.push(quote!(#member: #value));
        indexes.extend(own);
    }
    let declared = indexes.iter().map(|index| &index.constant);
    let (constants, declared) = (!indexes.is_empty())
        .then(|| {
            let list = quote!(const INDEXES: &'static [#root::rt::indexes::DeclaredIndex] = &[#(Self::#declared.declared()),*];);
            (quote!(impl #name { #(#constants)* }), list)
        })
        .unzip();
    let (methods, tasks) = (settings.methods(&root), tasks.iter());
    Ok(quote! {
        #(impl #root::rt::tasks::HasTasks for #name {
            fn tasks(&mut self) -> &mut #root::rt::tasks::Tasks { &mut self.#tasks }
        })*
        #constants
        #[automatically_derived]
        impl #root::rt::Grain for #name {
            type Service = #service;
            const CHECKS_KEY_KIND: bool = true;
            #declared
            fn create(#create: &mut #root::rt::Create<'_, Self>) -> Self {
                Self { #(#values),* }
            }
            fn persist(&mut self, _states: &mut #root::rt::runtime::Persist<'_>) {
                #(_states.visit_field(#root::rt::runtime::StateOrTable::as_state_or_table(&mut self.#states));)*
            }
            #methods
        }
    })
}

/// The `#[index]` attributes of a field. `earlier` has those of the fields before it.
fn read_indexes(field: &Field, source: &Source, earlier: &[Index]) -> syn::Result<Vec<Index>> {
    let mut own = Vec::<Index>::new();
    for attribute in field.attrs.iter().filter(|a| a.path().is_ident("index")) {
        let index: Index = attribute.parse_args()?;
        let why = match source {
            Source::State(state) if state.is_secret => {
                "an index would show this secret state; index another state"
            }
            Source::State(state) if state.is_saved_later && index.is_unique => {
                "a state with a unique index must be write-through"
            }
            Source::State(state) if state.store() != "default" => {
                "an indexed state must be in the store \"default\""
            }
            _ if earlier.iter().chain(&own).any(|other| other.name() == index.name()) => {
                "this name is in use; give each index a name of its own"
            }
            _ if earlier.len() + own.len() >= INDEXES => "a grain type may have 32 indexes; remove one",
            Source::State(_) => {
                own.push(index);
                continue;
            }
            Source::Resource | Source::Tasks | Source::Value(_) => {
                "put #[index] on a field that has #[state(\"name\")]"
            }
        };
        return Err(Error::new_spanned(attribute, why));
    }
    Ok(own)
}

/// What `#[grain(…)]` on the struct says.
#[derive(Default)]
struct Settings {
    options: Option<Expr>,
    service: Option<Path>,
    activate: Option<Path>,
    deactivate: Option<Path>,
    root: Option<Path>,
}

impl Settings {
    fn read(attributes: &[Attribute]) -> syn::Result<Self> {
        const HOW: &str = "a struct takes `options`, `service`, `activate`, `deactivate` and `crate`; \
                           `name` and `key` go on its impl block";
        if let Some(stray) = attributes.iter().find(|a| is_for_fields(a)) {
            return Err(Error::new_spanned(stray, "put this attribute on a field"));
        }
        let mut all = Self::default();
        for attribute in attributes.iter().filter(|a| a.path().is_ident("grain")) {
            attribute.parse_nested_meta(|meta| match meta.path.to_token_stream().to_string().as_str() {
                "options" => set(&mut all.options, meta.input),
                "service" => set(&mut all.service, meta.input),
                "activate" => set(&mut all.activate, meta.input),
                "deactivate" => set(&mut all.deactivate, meta.input),
                "crate" => set(&mut all.root, meta.input),
                _ => Err(meta.error(HOW)),
            })?;
        }
        Ok(all)
    }

    fn root_and_service(&self, name: &Ident) -> (Path, Path) {
        let root = self.root.clone().unwrap_or_else(|| parse_quote!(::millet));
        let service = self.service.clone().unwrap_or_else(|| format_ident!("{}Service", name).into());
        (root, service)
    }

    fn methods(&self, root: &Path) -> TokenStream {
        let (options, activate, deactivate) =
            (self.options.iter(), self.activate.iter(), self.deactivate.iter());
        quote! {
            #(fn options() -> #root::rt::runtime::GrainOptions { #options })*
            #(async fn activate(&mut self, ctx: &#root::rt::Ctx<Self>) -> ::core::result::Result<(), ::std::string::String> {
                #activate(self, ctx).await
            })*
            #(async fn deactivate(&mut self, ctx: &#root::rt::Ctx<Self>, why: #root::rt::runtime::EndReason) {
                #deactivate(self, ctx, why).await
            })*
        }
    }
}

/// Reads `= value`.
fn set<T: Parse>(setting: &mut Option<T>, input: ParseStream<'_>) -> syn::Result<()> {
    if setting.is_some() {
        return Err(input.error("this setting is given twice; remove one"));
    }
    input.parse::<Token![=]>()?;
    *setting = Some(input.parse()?);
    Ok(())
}

fn is_for_fields(attribute: &Attribute) -> bool {
    ["state", "resource", "init", "tasks"].iter().any(|name| attribute.path().is_ident(name))
}

/// Where a field's first value comes from.
enum Source {
    State(State),
    Resource,
    Tasks,
    Value(TokenStream),
}

impl Source {
    fn read(field: &Field) -> syn::Result<Self> {
        const HOW: &str = "a field takes one of #[state(\"name\")], #[resource], #[tasks] and #[init(value)]";
        let ours: Vec<_> =
            field.attrs.iter().filter(|a| is_for_fields(a) || a.path().is_ident("grain")).collect();
        match ours[..] {
            [] if looks_stored(&field.ty) => {
                Err(Error::new_spanned(&field.ty, "this field needs its stored name: add #[state(\"name\")]"))
            }
            [] => Ok(Self::Value(quote_spanned!(field.ty.span()=> ::core::default::Default::default()))),
            [one] => match &one.meta {
                Meta::List(list) if list.path.is_ident("state") => list.parse_args().map(Self::State),
                Meta::List(list) if list.path.is_ident("init") => {
                    Ok(Self::Value(list.parse_args::<Expr>()?.into_token_stream()))
                }
                Meta::Path(path) if path.is_ident("resource") => Ok(Self::Resource),
                Meta::Path(path) if path.is_ident("tasks") => Ok(Self::Tasks),
                _ => Err(Error::new_spanned(one, HOW)),
            },
            [_, second, ..] => Err(Error::new_spanned(second, HOW)),
        }
    }
}

/// Only improves the message. Behind an alias the compiler refuses the field, because no state has a `Default`.
fn looks_stored(ty: &Type) -> bool {
    let Type::Path(ty) = ty else { return false };
    ty.path.segments.last().is_some_and(|last| {
        let PathArguments::AngleBracketed(list) = &last.arguments else { return false };
        matches!(
            (last.ident.to_string().as_str(), list.args.len()),
            ("Persistent", 1) | ("Table" | "PagedTable", 2)
        )
    })
}

/// What `#[state(…)]` says.
struct State {
    name: LitStr,
    store: Option<LitStr>,
    formerly: Option<LitStr>,
    is_secret: bool,
    /// It is write-behind or manual.
    is_saved_later: bool,
    /// Calls of the field's own methods, such as `.secret()`.
    calls: TokenStream,
}

impl Parse for State {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let name = input
            .parse::<LitStr>()
            .map_err(|e| Error::new(e.span(), "begin with the stored name: #[state(\"name\")]"))?;
        let mut state = Self {
            name,
            store: None,
            formerly: None,
            is_secret: false,
            is_saved_later: false,
            calls: TokenStream::new(),
        };
        while !input.is_empty() {
            input.parse::<Token![,]>()?;
            if input.is_empty() {
                break;
            }
            let word: Ident = input.parse()?;
            state.is_secret |= word == "secret";
            state.is_saved_later |= word == "write_behind" || word == "manual";
            if word == "store" {
                set(&mut state.store, input)?;
            } else if word == "formerly" {
                set(&mut state.formerly, input)?;
            } else if input.peek(Token![=]) {
                let why = format!("only `store` and `formerly` take `=`; write `{word}(…)`");
                return Err(Error::new(word.span(), why));
            } else if input.peek(syn::token::Paren) {
                let arguments: proc_macro2::TokenTree = input.parse()?;
                state.calls.extend(quote!(.#word #arguments));
            } else {
                state.calls.extend(quote!(.#word()));
            }
        }
        Ok(state)
    }
}

impl State {
    /// `taken` has the store and the name of each earlier state.
    fn claim_names(&self, taken: &mut Vec<(String, String)>) -> syn::Result<()> {
        for name in self.formerly.iter().chain([&self.name]) {
            let claim = (self.store(), name.value());
            if taken.contains(&claim) {
                return Err(Error::new(
                    name.span(),
                    "this name is in use; give each state a name of its own",
                ));
            }
            taken.push(claim);
        }
        Ok(())
    }

    fn store(&self) -> String {
        self.store.as_ref().map_or_else(|| "default".to_owned(), LitStr::value)
    }

    fn declare(&self, root: &Path, ty: &Type, create: &Ident) -> TokenStream {
        let (name, store, formerly, calls) = (&self.name, self.store(), self.formerly.iter(), &self.calls);
        quote!(<#ty as #root::rt::runtime::StoredField>::declare(#create #(.formerly(#formerly))*, #store, #name) #calls)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_misuse_of_the_derive_names_its_fix() {
        for (item, says) in [
            ("enum G {}", "write `impl Grain`"),
            ("struct G<T>(T);", "write `impl Grain`"),
            ("struct G(millet::Table<u8, u8>);", "needs its stored name"),
            ("struct G(#[state] P);", "takes one of"),
            ("struct G(#[resource] #[init(1)] P);", "takes one of"),
            ("struct G(#[grain(options = a)] P);", "takes one of"),
            ("struct G(#[state(secret)] P);", "begin with the stored name"),
            (r#"struct G(#[state("a", write_behind = D)] P);"#, "write `write_behind(…)`"),
            (r#"struct G(#[state("a")] P, #[state("a")] P);"#, "is in use"),
            (r#"struct G(#[state("a")] P, #[state("b", formerly = "a")] P);"#, "is in use"),
            (r#"#[state("a")] struct G;"#, "on a field"),
            (r#"#[grain(name = "G")] struct G;"#, "on its impl block"),
            (r#"struct G(#[state("a", secret)] #[index(A: u8 = f)] P);"#, "this secret state"),
            (r#"struct G(#[state("a", store = "b")] #[index(A: u8 = f)] P);"#, "in the store"),
            (r#"struct G(#[state("a")] #[index(A: u8 = f)] #[index(a: u8 = f)] P);"#, "is in use"),
            (r#"struct G(#[state("a")] #[index(a = f)] P);"#, "write #[index(BY_TOTAL"),
            (r#"struct G(#[state("a")] #[index(A: u8 = f, unique, unique)] P);"#, "given twice"),
            (r#"struct G(#[state("a", manual)] #[index(A: u8 = f, unique)] P);"#, "write-through"),
            ("struct G(#[index(A: u8 = f)] P);", "a field that has #[state"),
            ("#[grain(options = a, options = b)] struct G;", "given twice"),
        ] {
            let error = super::try_expand(item.parse().unwrap()).expect_err(item).to_string();
            assert!(error.contains(says), "{item}: {error}");
        }
    }
}
