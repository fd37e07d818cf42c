#!/usr/bin/env bash
# manifests.sh DIRECTORY: writes the files of config/kubernetes, except kustomization.yaml.
set -euo pipefail
chart=$(realpath "$(dirname "$0")/../config/helm/kv739")
cd "$1"
header='# Generated from config/helm/kv739 by ./run manifests.'

# Clusters from earlier manifests may run on nodes without zones.
render() {
  helm template kv739 "$chart" --namespace kv739 --show-only "templates/$1" \
    --set image=kv739,whenUnsatisfiable=ScheduleAnyway | sed '1d; /^# Source: /d; /^$/d'
}

# The settings move from the pod's annotations to files. kustomize puts them into a ConfigMap with
# a new name for each change, so here too a pod keeps the settings that it started with.
for file in backup.yaml disruption-budget.yaml services.yaml statefulset.yaml; do
  text=$(render "$file" | sed '/^      annotations:$/,/^    spec:$/c\    spec:
    /downwardAPI:$/,/path: kv739d.yaml/c\          configMap:\n            name: kv739-settings')
  printf '%s\n' "$header" "$text" >"$file"
done
render statefulset.yaml | awk -v header="$header" '
  /^        [^ ]+: \|$/ { file = $1; sub(/:/, "", file); print header >file; next }
  /^    spec:$/ { file = "" }
  file { print substr($0, 11) >file }'
