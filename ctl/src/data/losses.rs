//! What `milletctl data rename` cannot carry to the new name. Each loss stops it, unless a flag accepts that loss.

use clap::Args;
use millet_proto::admin::{
    EraseGrainRequest, ExportDataRequest, GrainName, InboxMessage, ListInboxesRequest, ListRemindersRequest,
    ReminderFilter, ShowInboxRequest, WriteOptions,
};
use serde_json::Value;
use tonic::Code;

use crate::{
    exit::{Exit, Trouble},
    input::shown,
    progress::patiently,
    session::Session,
    write::Once,
};

/// One grain of these types is one subscription to one partition. Its key begins with the topic and a colon.
const FEEDS: [&str; 2] = ["millet.TopicFeed", "millet.TopicKeyFeed"];
/// The method by which a grain's tasks get their alarms and outcomes.
const TASKS_METHOD: &str = "millet_tasks";
/// Work of a hosted type that is due for so long is taken to be failing.
const LATE_MS: u64 = 5_000;

/// The losses that the operator accepts.
#[derive(Args)]
pub(super) struct Accepted {
    /// Removes the history of the old grains. It cannot move.
    #[arg(long)]
    drop_history: bool,
    /// Ends the old grains' subscriptions to topics. The new grains must subscribe again.
    #[arg(long)]
    drop_subscriptions: bool,
    /// Accepts that a message, reminder or step that was tried already makes its `#[once]` calls again.
    #[arg(long)]
    rerun_calls: bool,
}

/// What is known of the type under its old name.
pub(super) struct Renamed<'a> {
    pub(super) old: &'a str,
    pub(super) new: &'a str,
    pub(super) has_history: bool,
    /// Of `#[once]` methods.
    pub(super) has_answers: bool,
    /// The key of a grain with a task whose step may have taken effect.
    pub(super) tried_step: Option<String>,
    /// Whether the cluster has stored any. If not, no node may be there to list them.
    pub(super) has_reminders: bool,
}

impl Accepted {
    /// Names all losses that are not accepted. Returns the feeds to end.
    pub(super) async fn check(&self, session: &Session, ty: &Renamed<'_>) -> Result<Vec<GrainName>, Trouble> {
        let (mut feeds, mut losses) = (Vec::new(), Vec::new());
        for feed_type in FEEDS {
            let keys = feed_keys(session, feed_type, ty.old).await?;
            feeds.extend(keys.into_iter().map(|key| GrainName { r#type: feed_type.into(), key }));
        }
        if ty.has_history && !self.drop_history {
            losses.push(("its history would be removed".into(), "--drop-history"));
        }
        if let Some(feed) = feeds.first().filter(|_| !self.drop_subscriptions) {
            let topic = feed.key.rsplitn(3, ':').last().unwrap_or(&feed.key);
            losses
                .push((format!("its subscriptions would end, such as to {topic:?}"), "--drop-subscriptions"));
        }
        if !self.rerun_calls
            && let Some(work) = ty.tried_work(session).await?
        {
            losses.push((
                format!("{work} may have been tried, and would repeat its #[once] calls"),
                "--rerun-calls",
            ));
        }
        if losses.is_empty() {
            return Ok(feeds);
        }
        let (what, flags): (Vec<String>, Vec<_>) = losses.into_iter().unzip();
        Err(Trouble::new(
            Exit::Conflict,
            format!("{} cannot move whole: {}", ty.old, what.join("; ")),
            format!("settle that with the old build, or accept it with {}", flags.join(" ")),
        ))
    }
}

impl Renamed<'_> {
    /// Names a step, message or reminder whose calls may get other ids (T14). Tries are not stored, so this is any of the type
    /// that is due or parked. If the type has stored answers, it is also any failing one that may have called it.
    async fn tried_work(&self, session: &Session) -> Result<Option<String>, Trouble> {
        if let Some(key) = &self.tried_step {
            let name = GrainName { r#type: self.old.into(), key: key.clone() };
            return Ok(Some(format!("a step of a task of {}", shown(Some(&name)))));
        }
        let scope = if self.has_answers { "" } else { self.old };
        let mut ask = ListInboxesRequest { r#type: scope.into(), ..Default::default() };
        let mut inboxes = session.inboxes().await?;
        loop {
            let page = session.read(inboxes.list_inboxes(ask.clone())).await?;
            for inbox in page.inboxes {
                let (name, late_ms) =
                    (inbox.name.unwrap_or_default(), (inbox.due > 0).then_some(inbox.late_ms));
                if self.may_be_tried(&name.r#type, inbox.parked > 0, late_ms)
                    && !has_only_alarms(session, &name).await?
                {
                    return Ok(Some(format!("a message to {}", shown(Some(&name)))));
                }
            }
            ask.token = page.next_token;
            if ask.token.is_empty() {
                return if self.has_reminders { self.tried_reminder(session, scope).await } else { Ok(None) };
            }
        }
    }

    async fn tried_reminder(&self, session: &Session, scope: &str) -> Result<Option<String>, Trouble> {
        let filter = Some(ReminderFilter { r#type: scope.into(), ..Default::default() });
        let (mut ask, mut reminders) =
            (ListRemindersRequest { filter, token: String::new() }, session.reminders().await?);
        loop {
            let page = session.read(reminders.list_reminders(ask.clone())).await?;
            for it in page.reminders {
                let late_ms = (it.due_in_ms <= 0).then_some(it.due_in_ms.unsigned_abs());
                if self.may_be_tried(&it.r#type, it.parked || it.failures > 0, late_ms) {
                    return Ok(Some(format!("the reminder {:?} of {}/{}", it.name, it.r#type, it.key)));
                }
            }
            ask.token = page.next_token;
            if ask.token.is_empty() {
                return Ok(None);
            }
        }
    }

    /// An interrupted rename has left paused work under the new name, which looks parked.
    fn may_be_tried(&self, ty: &str, has_failed: bool, late_ms: Option<u64>) -> bool {
        ty != self.new && (has_failed || late_ms.is_some_and(|ms| ty == self.old || ms >= LATE_MS))
    }
}

/// Whether this exported row of a grain's tasks shows a step without an end, of which an attempt may have taken effect.
pub(super) fn is_tried_step(line: &str) -> bool {
    let line: Value = serde_json::from_str(line).unwrap_or_default();
    let (attempts, step) = (&line["value"]["head"]["attempts"], &line["value"]["step"]);
    [&attempts["under_way"], &attempts["unsure_since_ms"], &step["open_since_ms"]]
        .iter()
        .any(|set| !set.is_null())
}

/// Whether the grain's due and parked messages are all alarms of its tasks. The turn of an alarm makes no call.
async fn has_only_alarms(session: &Session, grain: &GrainName) -> Result<bool, Trouble> {
    let is_alarm = |message: &InboxMessage| {
        let says_alarm = |arguments: &[u8]| String::from_utf8_lossy(arguments).contains("alarm");
        message.method == TASKS_METHOD
            && (says_alarm(message.arguments_json.as_bytes()) || says_alarm(&message.arguments))
    };
    let mut ask = ShowInboxRequest { name: Some(grain.clone()), ..Default::default() };
    let mut inboxes = session.inboxes().await?;
    loop {
        let page = session.read(inboxes.show_inbox(ask.clone())).await?;
        if !page.messages.iter().all(|message| message.state == "timed" || is_alarm(message)) {
            return Ok(false);
        }
        ask.token = page.next_token;
        if ask.token.is_empty() {
            return Ok(true);
        }
    }
}

/// The keys of the feeds whose subscriber is of this type.
async fn feed_keys(session: &Session, feed_type: &str, ty: &str) -> Result<Vec<String>, Trouble> {
    let (mut data, operation_id, mut keys) =
        (session.data().await?, Once::default().id(session)?, Vec::new());
    let mut ask = ExportDataRequest { r#type: feed_type.into(), operation_id, ..Default::default() };
    loop {
        let page = match patiently(async || data.export_data(ask.clone()).await).await {
            // The cluster has no such feeds.
            Err(status) if status.code() == Code::NotFound => return Ok(keys),
            page => page.map_err(|status| Trouble::of_read(&status, &session.admin))?,
        };
        let lines = page.lines.lines().flat_map(serde_json::from_str::<Value>);
        let own = lines.filter(|line| line["value"]["subscriber"]["grain"]["ty"] == ty);
        keys.extend(own.filter_map(|line| line["key"].as_str().map(String::from)));
        ask.token = page.next_token;
        if ask.token.is_empty() {
            return Ok(keys);
        }
    }
}

/// Erases these feeds, so that they send nothing more to the old name.
pub(super) async fn end_subscriptions(session: &Session, feeds: Vec<GrainName>) -> Result<(), Trouble> {
    let mut data = session.data().await?;
    for feed in feeds {
        let options = Some(WriteOptions { operation_id: Once::default().id(session)?, ..Default::default() });
        let ask = EraseGrainRequest { name: Some(feed), options };
        patiently(async || data.erase_grain(ask.clone()).await).await.map_err(|status| Trouble {
            exit: Exit::Unknown,
            next: "some subscriptions may have ended; run the same command again".into(),
            ..Trouble::of_read(&status, &session.admin)
        })?;
    }
    Ok(())
}
