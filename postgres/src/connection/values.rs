//! Arguments and results. Arguments know their SQL types, so a statement needs no round trip to prepare it (P2, P7).

use tokio_postgres::{
    Row,
    types::{FromSql, ToSql, Type},
};

use crate::error::Failure;

pub(crate) trait Argument: ToSql + Sync {
    fn sql_type(&self) -> Type;
}

macro_rules! arguments {
    ($($rust:ty: $one:ident, $many:ident;)*) => {$(
        arguments!($rust => $one);
        arguments!(Option<$rust> => $one);
        arguments!(Vec<$rust> => $many);
        arguments!(Vec<Option<$rust>> => $many);
    )*};
    ($rust:ty => $sql:ident) => {
        impl Argument for $rust {
            fn sql_type(&self) -> Type {
                Type::$sql
            }
        }
    };
}

arguments! {
    bool: BOOL, BOOL_ARRAY;
    i32: INT4, INT4_ARRAY;
    i64: INT8, INT8_ARRAY;
    &str: TEXT, TEXT_ARRAY;
    &[u8]: BYTEA, BYTEA_ARRAY;
    Vec<u8>: BYTEA, BYTEA_ARRAY;
}

/// A column of a row.
pub(crate) fn column<'a, T: FromSql<'a>>(row: &'a Row, name: &str) -> Result<T, Failure> {
    Ok(row.try_get(name)?)
}

/// The row of an answer that has one.
pub(crate) fn only(mut rows: Vec<Row>) -> Result<Row, Failure> {
    rows.pop().ok_or_else(|| Failure::Broken("an answer has no row".into()))
}
