//! What helm makes of sets of values: those that are landed in helm/golden, and those that it must refuse.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};

/// Turns backups on where there are no tokens.
pub const BACKUP: &str = "backup.enabled=true,auth.adminPermission=operate";
/// Turns the archiver on where there are no tokens.
pub const ARCHIVE: &str =
    "archive.enabled=true,archive.url=s3://saves/game,archive.unencrypted=true,auth.adminPermission=operate";

/// Names of renders, and the values that differ from the defaults. The CA that helm makes differs every time, so that
/// certificates come from elsewhere here.
pub const MATRIX: &[(&str, &[&str])] = &[
    ("single", &["tls.source=secret", "tls.secretName=own"]),
    (
        "split",
        &[
            "mode=split",
            "replicas=5",
            "pod.spreadMembersOverZones=DoNotSchedule",
            "config.cluster.leader_zone=eu-west-1a",
            "tls.source=cert-manager",
            "tls.issuer.name=ca",
            "auth.tokensSecret=tokens",
            "auth.jwtSecret=jwt",
            "auth.jwtAudience=game",
            "auth.toolsSecret=tools",
            "buildCheck={my-game,check}",
            "backup.enabled=true",
            "postgres.url=postgres://millet@db/game",
            "postgres.passwordSecret=db-app",
            "postgres.caSecret=db-ca",
            "workers.autoscaling.enabled=true",
            "monitoring.serviceMonitor=true",
            "monitoring.tokenSecret=prometheus",
            "monitoring.rules=true",
            "monitoring.dashboard=true",
        ],
    ),
    (
        "dev",
        &[
            "dev=true",
            "replicas=1",
            "persistence.enabled=false",
            "tls.enabled=false",
            BACKUP,
            "backup.existingClaim=own",
            "backup.recipients={age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p}",
            "archive.enabled=true",
            "archive.existingClaim=far",
            "archive.recipients={age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p}",
            "pod.env[0].name=MILLET_NODE_LABELS",
            "pod.env[0].value=zone=a",
        ],
    ),
    (
        "gateway",
        &[
            "tls.source=cert-manager",
            "tls.issuer.name=ca",
            "gateway.enabled=true",
            "gateway.jwtSecret=players",
            "gateway.jwtAudience=game",
            "gateway.tlsSecret=public",
            "gateway.webtransport=true",
            "gateway.origins={https://play.example.com,https://test.example.com}",
            "gateway.config.client_move_ms=12000",
            "gateway.service.type=LoadBalancer",
            "gateway.service.port=443",
            "postgres.urlSecret=db-app",
            "gateway.autoscaling.enabled=true",
            "monitoring.dashboard=true",
        ],
    ),
];

/// Values that render every board and alert, for three members and two gateways.
pub const MONITORED: &[&str] = &[
    "tls.source=secret,tls.secretName=own",
    "gateway.enabled=true,gateway.jwtSecret=players,gateway.jwtAudience=game",
    "monitoring.rules=true,monitoring.dashboard=true",
    BACKUP,
    "backup.maxAgeHours=1",
    ARCHIVE,
];

/// Values that would end badly, and words of the reason that must be given.
const REFUSED: &[(&[&str], &str)] = &[
    (&["replicas=2"], "1, 3, 5, 7"),
    (&["replicas=1"], "or dev=true"),
    (&["persistence.enabled=false"], "only with dev=true"),
    (&["workers.maxUnavailable=100%"], "maxUnavailable"),
    (&["tls.source=secret"], "tls.secretName is empty"),
    (&["tls.source=cert-manager"], "tls.issuer.name is empty"),
    (&["shutdown.gracePeriodSeconds=30"], "is 30, but a pod may take 45 s"),
    (&["postgres.url=postgres://me:hush@db/game"], "postgres.url has a password"),
    (&["postgres.url=db:5432"], "not a PostgreSQL URL"),
    (&["postgres.url=postgres://me@db/game", "postgres.urlSecret=db"], "both name the database"),
    (&["postgres.passwordSecret=db"], "the members would keep the state"),
    (&["buildCheck={my-game,check}"], "needs the permission operate"),
    (&["backup.enabled=true"], "backups need the permission operate"),
    (&[BACKUP, "auth.tokensSecret=tokens", "preUpgradeCheck=false"], "backups need a token"),
    (&[BACKUP, "auth.toolsSecret=tools", "tls.enabled=false"], "no token in plaintext"),
    (&[BACKUP, "backup.keep=0"], "backup.keep is 0; set 1 or more"),
    (&[BACKUP, "backup.schedule=0 0 3 * * *"], "five fields"),
    (&[BACKUP, "backup.size=20"], "backup.size is 20; write a unit"),
    (&[BACKUP, "backup.existingClaim=own", "backup.storageClass=cold"], "set one of them"),
    (&[BACKUP, "backup.recipients={age1short}"], "backup.recipients[0] is not a public key"),
    (&[ARCHIVE, "auth.adminPermission=view"], "the archiver needs the permission operate"),
    (&[ARCHIVE, "auth.tokensSecret=tokens", "preUpgradeCheck=false"], "the archiver needs a token"),
    (&[ARCHIVE, "archive.url="], "archive.url is empty"),
    (&[ARCHIVE, "archive.url=/var/archive"], "archive.url is not s3://BUCKET/PREFIX"),
    (&[ARCHIVE, "archive.url=s3://me:hush@saves/game"], "archive.url is not s3://BUCKET/PREFIX"),
    (&[ARCHIVE, "archive.existingClaim=far"], "both name the archive"),
    (&[ARCHIVE, "archive.unencrypted=false"], "archive.recipients is empty"),
    (
        &[ARCHIVE, "archive.recipients={age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p}"],
        "archive.recipients would not be used",
    ),
    (&[ARCHIVE, "archive.recipients={AGE-SECRET-KEY-1}"], "archive.recipients[0] is a private key"),
    (&[ARCHIVE, "archive.keep=7"], "keep"),
    (&[ARCHIVE, "archive.baseEvery=0h"], "baseEvery"),
    (&[ARCHIVE, "archive.env[0].name=AWS_SECRET_ACCESS_KEY,archive.env[0].value=hush"], "every reader"),
    (&[ARCHIVE, "postgres.urlSecret=db"], "would not hold the state in PostgreSQL"),
    (&["pod.uid=0"], "uid"),
    (&["auth.tokensSecret=tokens"], "auth.toolsSecret is empty"),
    (
        &["tls.enabled=false", "auth.tokensSecret=tokens", "auth.toolsSecret=tools"],
        "callers need tokens, and tls.enabled is false",
    ),
    (
        &["auth.jwtSecret=jwt", "auth.toolsSecret=tools", "monitoring.serviceMonitor=true"],
        "monitoring.tokenSecret is empty",
    ),
    (&["persistence.size=20"], "persistence.size is 20 bytes"),
    (&["shutdown.lameDuckMs=5"], "5 seconds are 5000"),
    (&["program={realm node}"], "program is the one word"),
    (&["config.cluster.session_ttl_ms=6"], "session_ttl_ms"),
    (&["config.cluster.leader_zone=eu west"], "leader_zone"),
    (&["pod.spreadMembersOverZones=true"], "spreadMembersOverZones"),
    (&["replica=3"], "replica"),
    (&["config.cluster.sesion_ttl_ms=4000"], "sesion_ttl_ms"),
    (&["resources.limits.memory=lots"], "memory"),
    (&["gateway.enabled=true", "gateway.jwtSecret=players"], "gateway.jwtAudience is empty"),
    (&["gateway.enabled=true", "gateway.jwtAudience=game"], "gateway.jwtSecret is empty"),
    (
        &[
            "gateway.enabled=true",
            "gateway.jwtSecret=jwt",
            "gateway.jwtAudience=game",
            "auth.jwtSecret=jwt",
            "auth.toolsSecret=tools",
        ],
        "a key of their own",
    ),
    (&["gateway.enabled=true", "gateway.plaintext=true", "gateway.tlsSecret=public"], "set one of them"),
    (&["gateway.enabled=true", "gateway.config.client_move_ms=20000"], "drainLimitMs to 40000"),
    (
        &["gateway.enabled=true", "gateway.autoscaling.enabled=true", "gateway.autoscaling.maxReplicas=1"],
        "gateway.autoscaling: minReplicas 2",
    ),
    (&["gateway.enabled=true", "gateway.webtransport=true"], "needs gateway.tlsSecret"),
    (&["gateway.origins={https://play.example.com/}"], "origins"),
    (&["gateway.maxUnavailable=100%"], "maxUnavailable"),
];

/// Runs the `helm` program from the project's root.
pub struct Helm {
    program: PathBuf,
    root: PathBuf,
}

impl Helm {
    /// The one of `HELM`, of .ci/install, or on PATH.
    pub fn find(root: &Path) -> Result<Self> {
        let ours = root.join("target/kubernetes/programs/bin/helm");
        let named = std::env::var_os("HELM").map(PathBuf::from);
        let program = named.unwrap_or_else(|| if ours.exists() { ours } else { "helm".into() });
        let helm = Self { program, root: root.to_owned() };
        helm.run(&["version", "--short"]).context("helm is needed: .ci/install installs it")?;
        Ok(helm)
    }

    /// Runs helm and returns its standard output. The error leaves the arguments out: [`refusals`] would find its
    /// reasons among them.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = Command::new(&self.program).args(arguments).current_dir(&self.root).output()?;
        if !output.status.success() {
            bail!(
                "{}{}",
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr).trim()
            );
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Renders with these values.
    pub fn template(&self, set: &[&str]) -> Result<String> {
        let values: Vec<String> = set.iter().map(|value| format!("--set={value}")).collect();
        let mut arguments = vec!["template", "game", "helm/millet", "--namespace", "play"];
        arguments.extend(values.iter().map(String::as_str));
        self.run(&arguments)
    }
}

/// Every wrong set of values is refused, with its reason.
pub fn refusals(helm: &Helm) -> Result<String> {
    for (set, reason) in REFUSED {
        let said = match helm.template(set) {
            Ok(_) => bail!("{} is rendered", set.join(" ")),
            Err(e) => e.to_string(),
        };
        ensure!(said.contains(reason), "{} is refused without its reason: {said}", set.join(" "));
    }
    Ok(format!("{} sets of values, each with its reason", REFUSED.len()))
}
