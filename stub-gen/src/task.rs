//! `#[task]` in a `#[grain]` block: a stored task, or with `#[task(timed)]` a method that is called at a time.
//!
//! The function keeps its body under a hidden name. Its own name then makes a `NewTask` of its arguments. The block gets one
//! more method, through which Millet runs the tasks and delivers their outcomes.

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote};
use syn::{
    Attribute, Error, FnArg, ImplItem, ImplItemFn, ItemImpl, Meta, ReturnType, Type, Visibility,
    ext::IdentExt as _, parse_quote, spanned::Spanned as _,
};

use crate::formerly::{self, Names};

const HOW: &str =
    "write #[task] or #[task(then = method)] on a function without `self`, or #[task(timed)] on a method";

/// Whether the item is a task. Another crate's `#[task]` may stand on a method of a released program.
pub(crate) fn is_task(item: &ImplItem) -> bool {
    let ImplItem::Fn(f) = item else { return false };
    let is_timed = |mark: &Attribute| mark.parse_args::<Ident>().is_ok_and(|word| word == "timed");
    let has_then =
        |mark: &Attribute| mark.parse_args::<syn::MetaNameValue>().is_ok_and(|it| it.path.is_ident("then"));
    let is_method = f.sig.receiver().is_some() && !f.sig.inputs.iter().any(is_borrowed_mutably);
    marks(f).any(|mark| !is_method || is_timed(mark) || has_then(mark))
}

/// As `task: &mut Task` is, and no parameter of a method.
fn is_borrowed_mutably(input: &FnArg) -> bool {
    matches!(input, FnArg::Typed(input) if matches!(&*input.ty, Type::Reference(to) if to.mutability.is_some()))
}

fn marks(f: &ImplItemFn) -> impl Iterator<Item = &Attribute> {
    f.attrs.iter().filter(|attribute| attribute.path().is_ident("task"))
}

/// One task, as it was written.
struct Task {
    /// As it is stored.
    name: String,
    function: ImplItemFn,
    role: Role,
    arguments: Vec<(Ident, Type)>,
    names: Vec<Names>,
}

enum Role {
    Steps { then: Option<Ident> },
    Timed { takes_context: bool },
}

/// Takes the tasks out of the block, and adds the method that serves them. Returns the rest of their code.
pub(crate) fn extract(block: &mut ItemImpl, root: &syn::Path) -> syn::Result<TokenStream> {
    let (functions, methods) = std::mem::take(&mut block.items).into_iter().partition::<Vec<_>, _>(is_task);
    block.items = methods;
    let mut tasks = Vec::<Task>::new();
    for item in functions {
        let ImplItem::Fn(function) = item else { continue };
        let task = Task::read(function)?;
        if tasks.iter().any(|other| other.name == task.name) {
            let why = format!("two tasks are stored as `{}`; rename one", task.name);
            return Err(Error::new(task.function.sig.ident.span(), why));
        }
        tasks.push(task);
    }
    if tasks.is_empty() {
        return Ok(TokenStream::new());
    }
    let (ty, module) = (&block.self_ty, quote!(#root::rt::tasks));
    let stem = crate::spelling::last_name(ty);
    let structs = Vec::from_iter(
        tasks.iter().map(|task| format_ident!("__{stem}{}Task", crate::ir::camel(&task.name))),
    );
    let each = || tasks.iter().zip(&structs);
    let declarations = each().map(|(task, name)| task.arguments_struct(root, name));
    let functions = each().map(|(task, name)| task.functions(&module, name));
    let kinds = each().map(|(task, name)| task.kind(&module, name));
    let deliveries = each().filter_map(|(task, name)| task.delivery(&module, name));
    let code = quote! {
        #(#declarations)*
        impl #ty { #(#functions)* }
        impl #module::DeclaresTasks for #ty {
            const KINDS: &'static [#module::Kind] = &[#(#kinds),*];
        }
    };
    block.items.push(parse_quote! {
        /// Millet's own method: it runs this grain's stored tasks, and serves their operators.
        #[allow(clippy::all, clippy::pedantic)]
        async fn millet_tasks(
            &mut self,
            ctx: &#root::rt::Ctx<Self>,
            order: ::std::string::String,
        ) -> ::core::result::Result<::std::string::String, ::std::string::String> {
            let delivery = match #module::serve(self, ctx, &order)? {
                #module::Served::Answer(answer) => return ::core::result::Result::Ok(answer),
                #module::Served::Deliver(delivery) => delivery,
            };
            #(#deliveries)*
            #module::Delivered::answer(::core::mem::drop(delivery))
        }
    });
    Ok(code)
}

impl Task {
    fn read(function: ImplItemFn) -> syn::Result<Self> {
        let (sig, name) = (&function.sig, &function.sig.ident);
        let role = role(&function)?;
        if sig.asyncness.is_none() || !sig.generics.params.is_empty() {
            let why = format!(
                "a task is async, and its arguments are stored: write `async fn {name}`, without generics"
            );
            return Err(Error::new(sig.fn_token.span(), why));
        }
        let other = ["client", "idempotent", "once", "outside", "stream", "transaction", "view"];
        if let Some(mark) = function.attrs.iter().find(|a| other.iter().any(|mark| a.path().is_ident(mark))) {
            let why = "only its own grain starts a task; put this attribute on a method that does, or that a step calls";
            return Err(Error::new_spanned(mark, why));
        }
        let first_argument = 1 + usize::from(matches!(role, Role::Timed { takes_context: true }));
        let arguments = sig.inputs.iter().skip(first_argument).map(crate::parameters::argument);
        let arguments = arguments.collect::<syn::Result<Vec<_>>>()?;
        let names = formerly::read(sig, &arguments)?;
        let name = formerly::of_method(&function.attrs)?.unwrap_or_else(|| name.unraw().to_string());
        Ok(Self { name, function, role, arguments, names })
    }

    fn hidden_name(&self) -> Ident {
        format_ident!("__task_{}", self.function.sig.ident.unraw())
    }

    fn fields(&self) -> Vec<&Ident> {
        self.arguments.iter().map(|(name, _)| name).collect()
    }

    fn arguments_struct(&self, root: &syn::Path, name: &Ident) -> TokenStream {
        let serde = format!("{}::rt::serde", quote!(#root).to_string().replace(' ', ""));
        let fields = self.arguments.iter().zip(&self.names).map(|((name, ty), Names { wire, aliases })| {
            quote!(#[serde(rename = #wire #(, alias = #aliases)*)] #name: #ty)
        });
        quote! {
            #[derive(#root::rt::serde::Serialize, #root::rt::serde::Deserialize)]
            #[serde(crate = #serde)]
            #[allow(clippy::all, clippy::pedantic)]
            struct #name { #(#fields),* }
        }
    }

    /// The body under its hidden name, and the function that takes its place.
    fn functions(&self, module: &TokenStream, arguments: &Ident) -> TokenStream {
        let mut body = self.function.clone();
        let (name, vis) = (&self.function.sig.ident, std::mem::replace(&mut body.vis, Visibility::Inherited));
        body.sig.ident = self.hidden_name();
        body.attrs.retain(|a| !a.path().is_ident("task") && !formerly::is_mark(a));
        for FnArg::Receiver(syn::Receiver { attrs, .. }) | FnArg::Typed(syn::PatType { attrs, .. }) in
            &mut body.sig.inputs
        {
            attrs.retain(|a| !formerly::is_mark(a));
        }
        let docs = body.attrs.iter().filter(|attribute| attribute.path().is_ident("doc"));
        let (kind, fields, types) = (&self.name, self.fields(), self.arguments.iter().map(|(_, ty)| ty));
        // A build keeps a task that nothing starts any more, until its stored starts have ended.
        quote! {
            #body
            #(#docs)*
            #[allow(dead_code, clippy::too_many_arguments)]
            #vis fn #name(#(#fields: #types),*) -> #module::NewTask<Self> {
                #module::NewTask::new(#kind, &#arguments { #(#fields),* })
            }
        }
    }

    fn kind(&self, module: &TokenStream, arguments: &Ident) -> TokenStream {
        let (name, hidden, fields) = (&self.name, self.hidden_name(), self.fields());
        let (function, returned) = match (&self.role, &self.function.sig.output) {
            (Role::Timed { .. }, _) => (quote!(None), quote!(())),
            (Role::Steps { .. }, output) => {
                let run = quote!(::std::boxed::Box::pin(async move {
                    #module::Returned::finished(Self::#hidden(task #(, _stored.#fields)*).await)
                }));
                let function = quote!(Some(|task, json| {
                    let _stored: #arguments = #module::read_json(json)?;
                    ::core::result::Result::Ok(#run)
                }));
                (function, if let ReturnType::Type(_, ty) = output { quote!(#ty) } else { quote!(()) })
            }
        };
        let has_then = matches!(self.role, Role::Steps { then: Some(_) });
        quote!(#module::Kind {
            name: #name,
            function: ::core::option::Option::#function,
            has_then: #has_then,
            arguments: #module::Tracer::of::<#arguments>(),
            result: #module::Tracer::of::<<#returned as #module::Returned>::Value>(),
        })
    }

    /// The statement that gives `delivery` to this task's method, if it is meant.
    fn delivery(&self, module: &TokenStream, arguments: &Ident) -> Option<TokenStream> {
        let call = match (&self.role, &self.function.sig.output) {
            (Role::Steps { then }, output) => {
                let (then, returned) = (
                    then.as_ref()?,
                    if let ReturnType::Type(_, ty) = output { quote!(#ty) } else { quote!(()) },
                );
                quote!(Self::#then(self, ctx, delivery.ended::<<#returned as #module::Returned>::Value>()?))
            }
            (Role::Timed { takes_context }, _) => {
                let (hidden, ctx, fields) =
                    (self.hidden_name(), takes_context.then(|| quote!(, ctx)), self.fields());
                quote!({
                    let _stored: #arguments = #module::read_json(&delivery.arguments)?;
                    Self::#hidden(self #ctx #(, _stored.#fields)*)
                })
            }
        };
        let name = &self.name;
        Some(quote! {
            if delivery.kind == #name {
                let turn = #call;
                return #module::Delivered::answer(turn.await);
            }
        })
    }
}

fn role(f: &ImplItemFn) -> syn::Result<Role> {
    let (mut then, mut is_timed) = (None, false);
    for mark in marks(f).filter(|mark| !matches!(mark.meta, Meta::Path(_))) {
        let read = mark.parse_nested_meta(|option| {
            match option.path.get_ident().map(Ident::to_string).as_deref() {
                Some("then") => then = Some(option.value()?.parse()?),
                Some("timed") => is_timed = true,
                _ => return Err(option.error(HOW)),
            }
            Ok(())
        });
        read.map_err(|_| Error::new_spanned(mark, HOW))?;
    }
    let (name, first) = (&f.sig.ident, f.sig.inputs.first());
    match (is_timed, f.sig.receiver()) {
        (true, Some(receiver))
            if then.is_none() && receiver.reference.is_some() && receiver.mutability.is_some() =>
        {
            Ok(Role::Timed { takes_context: crate::parameters::takes_context(&f.sig)? })
        }
        (true, _) => {
            Err(Error::new(name.span(), format!("write `#[task(timed)] async fn {name}(&mut self, …)`")))
        }
        (false, None) if first.is_some_and(is_borrowed_mutably) => Ok(Role::Steps { then }),
        (false, _) => {
            let why = format!(
                "a task runs beside its grain's turns, without `self`: write `async fn {name}(task: &mut Task, …)`"
            );
            Err(Error::new(name.span(), why))
        }
    }
}
