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
  {{- replace "runbook_url: docs/" (printf "runbook_url: %s/" $docs) . | nindent 2 }}
{{- end }}
{{- end }}
