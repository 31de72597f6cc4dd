{{- /* Rules that values.schema.json cannot express, or cannot explain. This file renders no object. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
  {{- fail "the release name must start with a letter and have at most 52 letters, digits and hyphens" }}
{{- end }}
{{- with .Values }}
{{- if not (and .image.repository .image.tag) }}
  {{- fail "set image.repository and image.tag: build the image with deploy/image.sh, and push it to your registry" }}
{{- end }}
{{- if lt (int .replicas) (int .initialReplicas) }}
  {{- fail "replicas must be at least initialReplicas, because the group forms only when all initial replicas run" }}
{{- end }}
{{- if and .advertiseAddresses (ne (len .advertiseAddresses) (int .replicas)) }}
  {{- fail "advertiseAddresses must have one address per replica" }}
{{- end }}
{{- if and (or .service.enabled .advertiseAddresses) (not .tls.publicSecret) }}
  {{- fail "service.enabled and advertiseAddresses require tls.publicSecret, because a replica's own certificate covers only its Pod's name" }}
{{- end }}
{{- range $block, $keys := include "navarch.managedConfig" (list $ 0) | fromYaml }}
  {{- range $key, $_ := $keys }}
    {{- if hasKey (get $.Values.config $block | default dict) $key }}
      {{- fail (printf "remove config.%s.%s: the chart sets it" $block $key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if has $.Release.Namespace .rbac.providerNamespaces }}
  {{- fail "rbac.providerNamespaces must not include the release's namespace, whose Pods can mount the replicas' Secrets" }}
{{- end }}
{{- if include "navarch.hasAgent" $ }}
  {{- if has (include "navarch.secret" (list $ "agent")) (list (include "navarch.secret" (list $ "tls")) (include "navarch.secret" (list $ "tokens")) .tls.publicSecret) }}
    {{- fail "agent.existingSecret must differ from the replicas' Secrets, because every GPU node can read all of it" }}
  {{- end }}
{{- end }}
{{- $metrics := (.env).NAVARCH_METRICS | default (dig "server" "metrics" "token" .config) }}
{{- if and .monitoring.podMonitor.enabled (eq $metrics "token") (not .monitoring.podMonitor.tokenSecret) }}
  {{- fail "/metrics requires a token: set monitoring.podMonitor.tokenSecret=navarch-metrics, and create that Secret with the command that Helm then prints" }}
{{- end }}
{{- end }}
