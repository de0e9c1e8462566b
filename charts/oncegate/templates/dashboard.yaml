{{- if .Values.dashboard.enabled -}}
{{- with .Files.Get "dashboards/oncegate.json" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "oncegate.fullname" $ }}-dashboard
  labels:
    {{- include "oncegate.labelsWith" (list $ $.Values.dashboard.labels) | nindent 4 }}
data:
  oncegate.json: |
    {{- . | nindent 4 }}
{{- end }}
{{- end }}
