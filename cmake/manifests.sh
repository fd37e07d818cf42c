#!/usr/bin/env bash
# manifests.sh DIRECTORY: writes the files of config/kubernetes, except kustomization.yaml.
set -euo pipefail
chart=$(realpath "$(dirname "$0")/../config/helm/kv739")
cd "$1"
header='# Generated from config/helm/kv739 by ./run manifests.'

# Clusters from earlier manifests may run on nodes without zones. kustomize needs no checksum:
# it renames the ConfigMap when the settings change.
render() {
  helm template kv739 "$chart" --namespace kv739 --show-only "templates/$1" \
    --set image=kv739,whenUnsatisfiable=ScheduleAnyway |
    sed '1d; /^# Source: /d; /^$/d; /^      annotations:$/,/checksum/d'
}

for file in backup.yaml disruption-budget.yaml services.yaml statefulset.yaml; do
  text=$(render "$file")
  printf '%s\n' "$header" "$text" >"$file"
done
render settings.yaml | awk -v header="$header" '
  /^  [^ ]+: \|$/ { file = $1; sub(/:/, "", file); print header >file; next }
  file { print substr($0, 5) >file }'
