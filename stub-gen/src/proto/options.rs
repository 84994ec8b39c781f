//! Reads a method's options `millet.transaction`, `millet.once`, `millet.once_by`, and those of views.

use prost_reflect::{Kind, MessageDescriptor, MethodDescriptor, Value};

use crate::{
    marks::{Marks, Nested, Once, Transaction},
    view::Audience,
};

/// The marks of a method, or what is wrong with them. The numbers are those of `millet/options.proto`.
pub(super) fn marks(m: &MethodDescriptor) -> Result<Marks, String> {
    let transaction = match option(m, "millet.transaction") {
        Some(Value::EnumNumber(1)) => Some(Transaction::BeginOrJoin),
        Some(Value::EnumNumber(2)) => Some(Transaction::Join),
        Some(Value::EnumNumber(3)) => Some(Transaction::AfterUpgrade),
        _ => None,
    };
    let once = match (option(m, "millet.once"), option(m, "millet.once_by")) {
        (Some(_), Some(_)) => return Err("a request has one id; remove `once` or `once_by`".into()),
        (_, Some(Value::String(name))) => Some(id_field(&m.input(), &name)?),
        (Some(Value::Bool(true)), _) => Some(Once::Request),
        _ => None,
    };
    let nested = if once.is_some() { nested(m.input()) } else { Vec::new() };
    Ok(Marks { transaction, once, nested })
}

/// Who may watch the method's result, if it is a view.
pub(super) fn view(m: &MethodDescriptor) -> Result<Option<Audience>, String> {
    match (option(m, "millet.view"), option(m, "millet.room_view")) {
        (Some(_), Some(_)) => Err("a view has one audience; remove `view` or `room_view`".into()),
        (_, Some(Value::String(room))) => Ok(Some(Audience::Room(room))),
        (Some(Value::Bool(true)), _) => Ok(Some(Audience::Owner)),
        _ => Ok(None),
    }
}

fn option(m: &MethodDescriptor, name: &str) -> Option<Value> {
    let (option, all) = (m.parent_pool().get_extension_by_name(name)?, m.options());
    all.has_extension(&option).then(|| all.get_extension(&option).into_owned())
}

fn id_field(request: &MessageDescriptor, name: &str) -> Result<Once, String> {
    let Some(field) = request.get_field_by_name(name) else {
        let known: Vec<_> = request.fields().map(|field| field.name().to_owned()).collect();
        return Err(format!(
            "{} has no field {name:?}; add it, or give `once_by` one of {known:?}",
            request.name()
        ));
    };
    let kind = field.kind();
    if field.is_list()
        || field.is_map()
        || matches!(kind, Kind::Bool | Kind::Float | Kind::Double | Kind::Enum(_))
    {
        return Err(format!("field {name} cannot name a request; use one string, integer, bytes or message"));
    }
    // A plain integer that is absent is 0. An empty id is refused when the call comes.
    let is_zero = !field.supports_presence() && !matches!(kind, Kind::String | Kind::Bytes);
    Ok(Once::Field(field.number(), if is_zero { "0" } else { "" }))
}

/// Numbers the message types that a request reaches, and lists the fields that lead to them.
fn nested(request: MessageDescriptor) -> Vec<Nested> {
    let (mut types, mut nested, mut parent) = (vec![request], Vec::new(), 0);
    while let Some(ty) = types.get(parent).cloned() {
        for field in ty.fields() {
            let Kind::Message(held) = field.kind() else { continue };
            let child = types.iter().position(|known| *known == held).unwrap_or_else(|| {
                types.push(held);
                types.len() - 1
            });
            nested.push((parent as u32, field.number(), child as u32, field.is_map()));
        }
        parent += 1;
    }
    nested
}
