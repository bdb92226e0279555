#!/bin/sh
# Runs the manifest and the commands of the manual in kind, with the image in bin/release.
set -eux
. .github/scripts/common.sh
page=$PWD/docs/reference/agent/containers.md
image=$(docker load -q -i bin/release/gossip_*_image_amd64.tar | sed 's/^Loaded image: //')
cd "$RUNNER_TEMP"

# block LANGUAGE prints the code of the section on Kubernetes.
block() { sed -n '/^## Kubernetes/,/^## /p' "$page" | sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/p" | grep -v '^```'; }
gossip() { docker run --rm "$image" "$@"; }
pods() { kubectl -n gossip get pods -o name; }
on() {
	target=$1
	shift
	kubectl -n gossip exec "$target" -- gossip "$@"
}
two_members() { [ "$(on daemonset/gossip members -status alive | grep -c kind-worker)" = 2 ]; }
all_have_the_entry() {
	[ "$(pods | wc -l)" = 2 ] || return
	for pod in $(pods); do prints blue on "$pod" kv get color || return; done
}

kind create cluster --wait 3m --config - <<'END'
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
nodes: [{role: control-plane}, {role: worker}, {role: worker}]
END
kind load docker-image "$image"
block yaml | sed "s|image: registry.example.com/.*|image: $image|" >gossip.yaml
eval "$(block sh | grep -v 'cluster found')"
await two_members
eval "$(block sh | grep 'cluster found')"
kubectl -n gossip rollout status daemonset/gossip --timeout 3m

on daemonset/gossip kv put color blue
await all_have_the_entry

# The new pods keep the entry, and the service that one of them has registered.
on daemonset/gossip service register -name web -port 80
kubectl -n gossip rollout restart daemonset/gossip
kubectl -n gossip rollout status daemonset/gossip --timeout 5m
await all_have_the_entry
await prints web on daemonset/gossip service ls -all web
