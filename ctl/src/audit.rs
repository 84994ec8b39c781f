//! `milletctl audit`: the last writes that were asked of the node that answers.

use millet_proto::admin::{ListOperationsRequest, OperationRecord};

use crate::{
    exit::Trouble,
    output::{Answer, Column, col, wide},
    session::Session,
    text::time,
};

const COLUMNS: &[Column<OperationRecord>] = &[
    col("TIME", |o| time(o.time_ms)),
    col("OPERATION", |o| o.operation_id.clone()),
    // The package says nothing that the service does not.
    col("METHOD", |o| o.method.rsplit('.').next().unwrap_or_default().to_owned()),
    col("FROM", |o| o.from.clone()),
    col("OUTCOME", |o| o.outcome.clone()),
    wide("REQUEST", |o| o.request.clone()),
];

pub(crate) async fn run(session: &Session) -> Result<Answer, Trouble> {
    let mut cluster = session.cluster().await?;
    let list = session.read(cluster.list_operations(ListOperationsRequest {})).await?;
    Ok(Answer::list(&list, &list.operations, COLUMNS, |o| o.operation_id.clone()))
}
