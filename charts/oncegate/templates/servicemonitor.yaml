{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "oncegate.fullname" . }}
  labels:
    {{- include "oncegate.labelsWith" (list . .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  # The alert rules expect one job for all gateways that share a ledger.
  jobLabel: app.kubernetes.io/instance
  selector:
    matchLabels:
      {{- include "oncegate.selector" . | nindent 6 }}
      app.kubernetes.io/component: admin
  endpoints:
    - port: admin
      path: /metrics
      {{- if .Values.config.admin.tls }}
      scheme: https
      # Prometheus connects to the address of each pod, which no certificate has.
      tlsConfig:
        {{- $default := dict "serverName" (include "oncegate.adminHost" .) }}
        {{- merge dict (.Values.serviceMonitor.tlsConfig | default dict) $default | toYaml | nindent 8 }}
      {{- end }}
      # Otherwise the operator's label `endpoint` replaces the gateway's.
      honorLabels: true
      interval: {{ .Values.serviceMonitor.interval }}
{{- end }}
