{{- $name := include "bravo.name" . }}
{{- /* An upgrade with --reuse-values from an older chart lacks these values. */}}
{{- if (.Values.prometheusRule).enabled }}
{{- /* The operator names a job after the service that it scrapes. Each rule is held to it, so that releases do not mix. */}}
{{- $job := printf "%s-nodes" $name }}
{{- $scope := printf "job=%q,namespace=%q" $job .Release.Namespace }}
{{- $metric := "\\b((?:bravo|api_request|agent_task|template_generation)_\\w+)" }}
{{- $groups := concat (.Files.Get "files/bravo.alerts.yml" | fromYaml).groups (.Files.Get "files/bravo.rules.yml" | fromYaml).groups }}
{{- range $group := $groups }}
{{- $kept := list }}
{{- range $rule := $group.rules }}
{{- $expr := regexReplaceAll (print $metric "\\{") $rule.expr (printf "${1}{%s," $scope) }}
{{- $expr = regexReplaceAll (print $metric "([^\\w{]|$)") $expr (printf "${1}{%s}${2}" $scope) }}
{{- $_ := set $rule "expr" (replace "up{job=\"bravo\"}" (printf "up{%s}" $scope) $expr) }}
{{- $_ := set $rule "labels" (merge (dict "job" $job "namespace" $.Release.Namespace) ($rule.labels | default dict)) }}
{{- with $rule.annotations }}
{{- $_ := set . "runbook_url" (replace "docs/monitoring.md" ($.Values.prometheusRule.runbook | default "docs/monitoring.md") .runbook_url) }}
{{- end }}
{{- if not (has $rule.alert $.Values.prometheusRule.without) }}
{{- $kept = append $kept $rule }}
{{- end }}
{{- end }}
{{- $_ := set $group "rules" $kept }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "bravo.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if (.Values.grafanaDashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "bravo.labels" . | nindent 4 }}
    {{- with .Values.grafanaDashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  bravo.json: {{ .Files.Get "files/bravo.json" | quote }}
{{- end }}
