{{- /* What the schema cannot say: refused here, with the reason. Renders nothing. */}}
{{- $v := .Values }}
{{- if kindIs "float64" $v.image.tag }}
{{- fail (printf "image.tag is the number %v, and 1, 1.0 and 1.00 are the same number: write it in quotes (tag: \"1.0\"), or say --set-string image.tag=1.0" $v.image.tag) }}
{{- end }}
{{- if and (eq (len $v.program) 1) (contains " " (first $v.program)) }}
{{- fail (printf "program is the one word %q: name the program and its arguments apart, [%s]" (first $v.program) (splitList " " (first $v.program) | join ", ")) }}
{{- end }}
{{- if and (regexMatch "^[0-9.]+$" (toString $v.persistence.size)) (lt (float64 $v.persistence.size) 1e8) }}
{{- fail (printf "persistence.size is %v bytes: write a unit, %vGi for example" $v.persistence.size $v.persistence.size) }}
{{- end }}
{{- if and (gt (int $v.shutdown.lameDuckMs) 0) (lt (int $v.shutdown.lameDuckMs) 100) }}
{{- fail (printf "shutdown.lameDuckMs is %d ms, shorter than any load balancer takes: %d seconds are %d000" (int $v.shutdown.lameDuckMs) (int $v.shutdown.lameDuckMs) (int $v.shutdown.lameDuckMs)) }}
{{- end }}
{{- if and (not $v.persistence.enabled) (not $v.dev) }}
{{- fail "persistence.enabled is false: members would lose the cluster with their pods; only with dev=true" }}
{{- end }}
{{- if and (eq (int $v.replicas) 1) (not $v.dev) }}
{{- fail "replicas is 1: the cluster would stop with one pod; use 3, or dev=true" }}
{{- end }}
{{- if lt (int (include "millet.grace" .)) (int (include "millet.leaving" .)) }}
{{- fail (printf "shutdown.gracePeriodSeconds is %s, but a pod may take %s s to leave (lameDuckMs + drainLimitMs + 15 s): it would be killed while it hands its grains over" (include "millet.grace" .) (include "millet.leaving" .)) }}
{{- end }}
{{- if and $v.tls.enabled (eq $v.tls.source "secret") (not $v.tls.secretName) }}
{{- fail "tls.source is secret, but tls.secretName is empty; name the secret with ca.crt, tls.crt and tls.key" }}
{{- end }}
{{- if and $v.tls.enabled (eq $v.tls.source "cert-manager") (not $v.tls.issuer.name) }}
{{- fail "tls.source is cert-manager, but tls.issuer.name is empty; name the issuer that signs" }}
{{- end }}
{{- if or $v.auth.tokensSecret $v.auth.jwtSecret }}
{{- if not $v.tls.enabled }}
{{- fail "callers need tokens, and tls.enabled is false: neither clients nor milletctl send a token in plaintext to another machine, so that every call and the check before an upgrade would be turned away; set tls.enabled=true, or no auth.tokensSecret and auth.jwtSecret" }}
{{- end }}
{{- if and $v.preUpgradeCheck (not $v.auth.toolsSecret) }}
{{- fail "callers need tokens, and auth.toolsSecret is empty: the check before an upgrade would be turned away, and the upgrade with it; name a secret whose key `token` is one with the role operate, or say preUpgradeCheck=false" }}
{{- end }}
{{- if and $v.monitoring.serviceMonitor (not $v.monitoring.tokenSecret) }}
{{- fail "callers need tokens, and monitoring.tokenSecret is empty: Prometheus would get no metrics; name a secret whose key `token` is one with the role metrics" }}
{{- end }}
{{- end }}
{{- $gateway := include "millet.gateway" . | fromJson }}
{{- range $name, $pool := dict "workers" $v.workers "gateway" $gateway }}
{{- with $pool.autoscaling }}
{{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) }}
{{- fail (printf "%s.autoscaling: minReplicas %d is more than maxReplicas %d" $name (int .minReplicas) (int .maxReplicas)) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $gateway }}
{{- if and (or .jwtSecret .jwtKeysUrl) (not .jwtAudience) }}
{{- fail "gateway.jwtAudience is empty: tokens for another cluster would count; name the claim `aud` of clients' tokens" }}
{{- end }}
{{- if and (or .jwtAudience .jwtIssuer) (not .jwtSecret) (not .jwtKeysUrl) }}
{{- fail "gateway.jwtSecret is empty, but gateway.jwtAudience or jwtIssuer is set: no token would count; name the secret with the clients' key, or gateway.jwtKeysUrl" }}
{{- end }}
{{- if and .jwtSecret .jwtKeysUrl }}
{{- fail "gateway.jwtSecret and gateway.jwtKeysUrl both name the clients' keys; set one of them" }}
{{- end }}
{{- if and .proxyProtocol (not .proxies) }}
{{- fail "gateway.proxies is empty, but gateway.proxyProtocol is true; list the proxies that may name a client" }}
{{- end }}
{{- if and .jwtSecret (eq (toString .jwtSecret) (toString $v.auth.jwtSecret)) }}
{{- fail "gateway.jwtSecret is auth.jwtSecret: the issuer of clients' tokens could sign an operator's; give clients a key of their own" }}
{{- end }}
{{- if and .webtransport (not .tlsSecret) }}
{{- fail "gateway.webtransport needs gateway.tlsSecret: behind one service, all gateways must show a certificate that browsers trust" }}
{{- end }}
{{- if and .config.client_webtransport_advertise (not .webtransport) }}
{{- fail "gateway.config.client_webtransport_advertise would not be used; set gateway.webtransport, or leave it out" }}
{{- end }}
{{- if and .plaintext .tlsSecret (not .webtransport) }}
{{- fail "gateway.plaintext is true, so gateway.tlsSecret would not be used; set one of them" }}
{{- end }}
{{- $move := int .config.client_move_ms }}
{{- if gt (mul 2 $move) (int64 $v.shutdown.drainLimitMs) }}
{{- fail (printf "gateway.config.client_move_ms is %d, but clients get half of the drain limit at most; set shutdown.drainLimitMs to %d or more" $move (mul 2 $move)) }}
{{- end }}
{{- end }}
{{- with $v.postgres }}
{{- if and .url .urlSecret }}
{{- fail "postgres.url and postgres.urlSecret both name the database; set one of them" }}
{{- end }}
{{- if and (or .passwordSecret .caSecret) (not .url) (not .urlSecret) }}
{{- fail "postgres.url and postgres.urlSecret are empty, so the members would keep the state; name the database" }}
{{- end }}
{{- if and .url (not (regexMatch "^postgres(ql)?://" .url)) }}
{{- fail "postgres.url is not a PostgreSQL URL; write postgres://USER@HOST/DATABASE" }}
{{- end }}
{{- if regexMatch "://[^/]*:.*@|[?&]password=" (.url | default "") }}
{{- fail "postgres.url has a password, which every reader of the pods would see; use postgres.passwordSecret or postgres.urlSecret" }}
{{- end }}
{{- end }}
{{- $backup := include "millet.backup" . | fromJson }}
{{- $archive := include "millet.archive" . | fromJson }}
{{- range $key, $writer := dict "backup" $backup "archive" $archive }}
{{- if $writer }}
{{- $needs := ternary "backups need" "the archiver needs" (eq $key "backup") }}
{{- if or $v.auth.tokensSecret $v.auth.jwtSecret }}
{{- if not $v.auth.toolsSecret }}
{{- fail (printf "%s a token, and auth.toolsSecret is empty; name a secret whose key `token` is one with the role operate" $needs) }}
{{- end }}
{{- else if not (has $v.auth.adminPermission (list "operate" "destroy")) }}
{{- fail (printf "%s the permission operate; set auth.tokensSecret and auth.toolsSecret, or give it to everybody who reaches the admin port with auth.adminPermission=operate" $needs) }}
{{- else if and $v.auth.toolsSecret (not $v.tls.enabled) }}
{{- fail (printf "the %s would fail, since milletctl sends no token in plaintext; set tls.enabled=true, or no auth.toolsSecret" $key) }}
{{- end }}
{{- /* The schema would print a private key that was put here by mistake. */}}
{{- range $i, $recipient := $writer.recipients }}
{{- if contains "AGE-SECRET-KEY" (upper $recipient) }}
{{- fail (printf "%s.recipients[%d] is a private key, which must stay outside the cluster; write the public key, age1…" $key $i) }}
{{- else if not (regexMatch "^age1[02-9ac-hj-np-z]{58}$" $recipient) }}
{{- fail (printf "%s.recipients[%d] is not a public key of age; write the age1… that `milletctl archive keygen` prints" $key $i) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with $archive }}
{{- if or ($v.postgres).url ($v.postgres).urlSecret }}
{{- fail "the archive would not hold the state in PostgreSQL; set archive.enabled=false, and use the database's own point-in-time recovery (docs/operate/cluster-is-gone.md)" }}
{{- end }}
{{- if and .url .existingClaim }}
{{- fail "archive.url and archive.existingClaim both name the archive; set one of them" }}
{{- else if not (or .url .existingClaim) }}
{{- fail "archive.url is empty; write s3://BUCKET/PREFIX, or name a volume in archive.existingClaim" }}
{{- else if and .url (not (regexMatch "^s3://[^/:@?]+(/.*)?$" .url)) }}
{{- fail "archive.url is not s3://BUCKET/PREFIX; put the endpoint and credentials into archive.secret, or name a folder's volume in archive.existingClaim" }}
{{- end }}
{{- if and .recipients .unencrypted }}
{{- fail "archive.unencrypted is true, so archive.recipients would not be used; set one of them" }}
{{- else if not (or .recipients .unencrypted) }}
{{- fail "archive.recipients is empty; list a public key from `milletctl archive keygen`, or say archive.unencrypted=true" }}
{{- end }}
{{- range .env }}
{{- if and .value (has .name (list "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN")) }}
{{- fail (printf "archive.env has %s, which every reader of the pods would see; put it into the secret that archive.secret names" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $backup }}
{{- range $key, $value := pick . "keep" "maxAgeHours" "timeoutMinutes" }}
{{- if lt (int $value) 1 }}
{{- fail (printf "backup.%s is %v; set 1 or more, or backup.enabled=false" $key $value) }}
{{- end }}
{{- end }}
{{- if not (regexMatch `^(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[0-9*?][^ ]*( +[^ ]+){4})$` .schedule) }}
{{- fail (printf "backup.schedule is %q; write cron's five fields, such as \"0 3 * * *\", and the zone in backup.timeZone" .schedule) }}
{{- end }}
{{- if not (regexMatch "[MGTPE]i?$" (toString .size)) }}
{{- fail (printf "backup.size is %v; write a unit of Mi or more, 20Gi for example" .size) }}
{{- end }}
{{- if and .existingClaim .storageClass }}
{{- fail "backup.existingClaim is set, so backup.storageClass would not be used; set one of them" }}
{{- end }}
{{- end }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "millet.fullname" .) }}
{{- if and $installed (not $v.allowShrink) }}
{{- if lt (int $v.replicas) (int $installed.spec.replicas) }}
{{- fail (printf "replicas goes from %d to %d: pods that still vote would be lost and with them the majority; remove the members first (docs/operate/scaling.md), then say allowShrink=true" (int $installed.spec.replicas) (int $v.replicas)) }}
{{- end }}
{{- end }}
