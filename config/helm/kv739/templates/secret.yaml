{{- if include "kv739.createsSecret" . }}
{{- $name := include "kv739.name" . }}
{{- $ca := genCAWithKey (print "kv739 CA " (randAlphaNum 8)) 3650 (genPrivateKey "ecdsa") -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kv739.tlsSecret" . }}
  labels:
    app.kubernetes.io/name: {{ $name }}
  annotations:
    # No upgrade, rollback or uninstall changes what a hook has created.
    helm.sh/hook: pre-install
data:
  cluster.pem: {{ print $ca.Cert $ca.Key | b64enc }}
  ca.crt: {{ b64enc $ca.Cert }}
{{- end }}
