//! Sets of values at a real API server: it takes every object, its controllers make the pods, and an upgrade or rollback
//! that changes nothing restarts none.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::release::Release;
use crate::{control_plane::Cluster, parallel};

/// How many are tried at a time.
const AT_A_TIME: usize = 2;
/// Controllers have made the pods by then.
const MADE: Duration = Duration::from_secs(60);
/// What a release is made of, and what shall be gone with it.
const KINDS: &str = "statefulsets,deployments,jobs,services,secrets,configmaps,poddisruptionbudgets,\
                     networkpolicies,horizontalpodautoscalers,servicemonitors,prometheusrules,certificates";

/// Every feature of the chart, alone and together.
const SETS: &[(&str, &str)] = &[
    ("defaults", ""),
    ("own certificate", "tls.source=secret,tls.secretName=own"),
    ("plaintext", "tls.enabled=false"),
    ("cert-manager", "tls.source=cert-manager,tls.issuer.name=ca"),
    ("split", "mode=split"),
    (
        "split, 5 members, everything",
        "mode=split,replicas=5,tls.source=cert-manager,tls.issuer.name=ca,auth.tokensSecret=tokens,auth.jwtSecret=jwt,\
         auth.jwtAudience=game,auth.toolsSecret=tools,workers.autoscaling.enabled=true,monitoring.serviceMonitor=true,\
         monitoring.tokenSecret=prometheus,monitoring.rules=true,monitoring.dashboard=true",
    ),
    ("dev", "dev=true,replicas=1,persistence.enabled=false,tls.enabled=false"),
    ("dev with 3", "dev=true,persistence.enabled=false"),
    (
        "tokens and a database",
        "auth.tokensSecret=tokens,auth.toolsSecret=tools,postgres.urlSecret=db,postgres.passwordSecret=db,postgres.caSecret=ca",
    ),
    (
        "network policy with peers",
        "networkPolicy.adminFrom[0].namespaceSelector.matchLabels.a=b,networkPolicy.apiFrom[0].podSelector.matchLabels.c=d",
    ),
    ("no network policy", "networkPolicy.enabled=false"),
    ("load balancer", "service.type=LoadBalancer,service.annotations.a=b"),
    ("node port", "service.type=NodePort"),
    (
        "spread strictly, pod extras",
        "pod.spreadOverMachines=DoNotSchedule,pod.annotations.a=b,pod.labels.c=d,pod.nodeSelector.e=f,\
         pod.tolerations[0].key=g,pod.tolerations[0].operator=Exists,pod.env[0].name=X,pod.env[0].value=y,\
         pod.envFrom[0].secretRef.name=s,pod.volumes[0].name=v,pod.volumes[0].emptyDir.sizeLimit=1Mi,\
         pod.volumeMounts[0].name=v,pod.volumeMounts[0].mountPath=/v",
    ),
    (
        "digest and pull secret",
        "image.digest=sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855,image.pullSecrets[0]=reg",
    ),
    ("a number as tag and user", "image.tag=7,pod.uid=1000680000"),
    ("config", "config.cluster.session_ttl_ms=6000,config.node.log=json"),
    ("no check", "preUpgradeCheck=false"),
    (
        "monitoring",
        "monitoring.serviceMonitor=true,monitoring.rules=true,monitoring.dashboard=true,monitoring.labels.release=prom",
    ),
    ("long name", "fullnameOverride=a-name-that-is-quite-as-long-as-forty-chars"),
    ("7 members", "replicas=7"),
    ("one worker", "mode=split,workers.replicas=1"),
    ("workers maxUnavailable 1", "mode=split,workers.maxUnavailable=1"),
    (
        "gateway, public",
        "gateway.enabled=true,gateway.jwtSecret=players,gateway.jwtAudience=game,gateway.tlsSecret=public,\
         gateway.webtransport=true,\
         gateway.origins={*},gateway.service.type=LoadBalancer,gateway.service.port=443,gateway.autoscaling.enabled=true",
    ),
    (
        "gateway behind an ingress",
        "mode=split,gateway.enabled=true,gateway.plaintext=true,config.node.client_buffer_bytes=67108864,\
         gateway.config.client_buffer_bytes=536870912,networkPolicy.clientFrom[0].podSelector.matchLabels.a=b",
    ),
    ("priority class", "pod.priorityClassName=system-cluster-critical"),
    ("zones", "mode=split,pod.spreadMembersOverZones=DoNotSchedule,config.cluster.leader_zone=eu-west-1a"),
    (
        "archive",
        "archive.enabled=true,archive.url=s3://saves/game,archive.unencrypted=true,archive.secret=bucket,\
         archive.env[0].name=AWS_REGION,archive.env[0].value=eu-west-1,archive.serviceAccount=default,\
         auth.adminPermission=operate,monitoring.serviceMonitor=true,monitoring.rules=true,\
         networkPolicy.adminFrom[0].namespaceSelector.matchLabels.a=b",
    ),
    ("own zone", "pod.env[0].name=MILLET_NODE_ZONE,pod.env[0].value=a"),
];

/// Text that looks like a number has to arrive as text.
const NAME: &str = "clusterName=2024";

/// Tries all of them or every fifth, each with one of these helms in turn.
pub fn all(cluster: &Cluster, helms: &[String], is_quick: bool) -> Result<String> {
    let sets: Vec<_> = SETS.iter().copied().step_by(if is_quick { 5 } else { 1 }).collect();
    let tried = parallel::map(&sets, AT_A_TIME, |n, (name, values)| {
        let release = Release::new(cluster, &helms[n % helms.len()], &format!("set-{n}"));
        release.and_then(|release| one(&release, values)).map_err(|e| format!("{name}: {e:#}"))
    });
    let wrong: Vec<String> = tried.into_iter().filter_map(Result::err).collect();
    ensure!(wrong.is_empty(), "{} of {} sets of values:\n{}", wrong.len(), sets.len(), wrong.join("\n"));
    Ok(format!("{} sets of values installed, upgraded, rolled back and removed", sets.len()))
}

fn one(release: &Release<'_>, values: &str) -> Result<()> {
    release.helm(&["install", "game", "helm/millet", "--set-string", NAME, "--set", values])?;
    pods_are_made(release)?;
    let installed = templates(release)?;
    release.helm(&["upgrade", "game", "helm/millet", "--no-hooks", "--set-string", NAME, "--set", values])?;
    ensure!(templates(release)? == installed, "an upgrade that changes nothing restarts pods");
    release.helm(&["rollback", "game", "1", "--no-hooks"])?;
    ensure!(templates(release)? == installed, "a rollback that changes nothing restarts pods");
    release.helm(&["uninstall", "game"])?;
    let is_gone = || {
        let left = release.get(&[KINDS])?;
        let names = items(&left).filter_map(|item| item["metadata"]["name"].as_str());
        // Certificates that helm made stay, as volumes do.
        Ok(names.filter(|name| *name != "kube-root-ca.crt" && !name.ends_with("-tls")).count() == 0)
    };
    release.cluster.until("everything to be gone after helm uninstall", MADE, is_gone)
}

/// The objects of a list.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

/// What pods are made after.
pub fn templates(release: &Release<'_>) -> Result<Vec<Value>> {
    Ok(items(&release.get(&["statefulsets"])?).map(|set| set["spec"]["template"].clone()).collect())
}

/// Controllers make as many pods as the objects ask for; what refuses one says so in an event.
fn pods_are_made(release: &Release<'_>) -> Result<()> {
    release.cluster.until("pods", MADE, || {
        let all = release.get(&["statefulsets,deployments,jobs,pods,events"])?;
        let of = |kind: &'static str| items(&all).filter(move |item| item["kind"] == kind);
        if let Some(event) = of("Event").find(|event| event["reason"] == "FailedCreate") {
            bail!("{}", event["message"].as_str().context("an event without a message")?);
        }
        let sets = of("StatefulSet").chain(of("Deployment"));
        let wanted: u64 = sets.filter_map(|set| set["spec"]["replicas"].as_u64()).sum();
        Ok(of("Pod").count() as u64 == wanted + of("Job").count() as u64)
    })
}
