//! Makes the requests that go by a job. One job has those of all programs that fit together, so it takes many steps.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::testing::{Cluster, pass, repairs::Job};
use tokio::task::JoinHandle;

use crate::{
    grains::{Programs, Running, with_type},
    history::{ActId, Value},
    interpreter::stored_name,
    program::{Build, Kind, Method, Step, Via},
};

/// One call in each step.
const RATE: u32 = 10;
/// After a failed request. The run ends these retries when it gives up waiting.
const PAUSE: Duration = Duration::from_millis(200);

/// One grain of a job's list.
struct Target {
    running: Arc<Running>,
    key: u64,
    act: ActId,
}

/// Each task ends when its job is done.
pub fn start(cluster: &Cluster, programs: &Programs) -> Vec<JoinHandle<()>> {
    let mut jobs = BTreeMap::new();
    for running in programs {
        let requests = running.program.requests.iter().enumerate();
        for (position, request) in requests.filter(|(_, request)| request.via == Via::Job) {
            let (script, step) = (&request.script, Step::Invoke(Via::Job, request.script.clone()));
            let (kind, key) = (running.program.grains[script.grain], running.key(script.grain));
            let act = running.history.lock().begin_act(None, Build::Old, step);
            // A list has each grain once, so a program's requests are in different jobs.
            let id = format!("{kind:?}-{:?}-{position}", script.method);
            let (.., targets) = jobs.entry(id).or_insert((kind, script.method, Vec::new()));
            targets.push(Target { running: running.clone(), key, act });
        }
    }
    let spawn = |(id, (kind, method, targets)): (String, _)| {
        tokio::spawn(run(cluster.job(&id).rate(RATE), kind, method, targets))
    };
    jobs.into_iter().map(spawn).collect()
}

async fn run(job: Job, kind: Kind, method: Method, targets: Vec<Target>) {
    let list = Vec::from_iter(targets.iter().map(|target| (target.key, stored_name(target.act))));
    // The second start must change nothing.
    for _ in 0..2 {
        while with_type!(kind, Build::Old, ty => ty::start_job(&job, method, &list).await).is_err() {
            pass(PAUSE).await;
        }
    }
    let status = loop {
        if let Some(status) = job.wait().await.ok().filter(|status| status.is_done) {
            break status;
        }
        pass(PAUSE).await;
    };
    if status.succeeded as usize + status.failures.len() != targets.len() {
        return;
    }
    for Target { running, key, act } in targets {
        let has_failed = status.failures.iter().any(|(failed, _)| *failed == key.to_string());
        running.history.lock().acts[act].result = Some(Ok(Value::JobCall(!has_failed)));
    }
}
