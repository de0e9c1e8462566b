{{- if .Values.prometheusRule.enabled -}}
{{- with .Files.Get "rules/oncegate.yaml" -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "oncegate.fullname" $ }}
  labels:
    {{- include "oncegate.labelsWith" (list $ $.Values.prometheusRule.labels) | nindent 4 }}
spec:
  {{- $docs := $.Values.prometheusRule.docsUrl | default "docs" | trimSuffix "/" }}
  {{- $severity := $.Values.prometheusRule.keysUnknownSeverity | default "page" }}
  {{- $rules := regexReplaceAll `(?s)(- alert: OncegateKeysUnknown\s.*?labels: \{ severity: )page` . (printf "${1}%s" $severity) }}
  {{- replace "runbook_url: docs/" (printf "runbook_url: %s/" $docs) $rules | nindent 2 }}
{{- end }}
{{- end }}
