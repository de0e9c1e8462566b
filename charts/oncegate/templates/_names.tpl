{{/* The release's name and the chart's name. The latter is left out if the first contains it. */}}
{{- define "oncegate.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- .Values.fullnameOverride | default $full | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{/* The name that the certificate of the admin port usually has. */}}
{{- define "oncegate.adminHost" -}}
{{- include "oncegate.fullname" . }}-admin.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "oncegate.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "oncegate.chartLabels" -}}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{ include "oncegate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Takes a list: the context, and the labels of one object, which override `commonLabels`. */}}
{{- define "oncegate.labelsWith" -}}
{{- include "oncegate.chartLabels" (first .) }}
{{- with merge (dict) (last . | default dict) ((first .).Values.commonLabels | default dict) }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "oncegate.labels" -}}
{{- include "oncegate.labelsWith" (list . dict) -}}
{{- end }}

{{- define "oncegate.image" -}}
{{- .Values.image.repository -}}
{{- if .Values.image.digest -}}
@{{ .Values.image.digest }}
{{- else if kindIs "float64" .Values.image.tag -}}
{{- /* Helm would print a long number with an exponent. */ -}}
:{{ int64 .Values.image.tag }}
{{- else -}}
:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end }}

{{- define "oncegate.claim" -}}
{{- .Values.persistence.existingClaim | default (include "oncegate.fullname" .) -}}
{{- end }}
