# shellcheck shell=bash
# Sourced by the scripts that compare two API servers. `two_servers` starts Kapell's and KUBE_APISERVER on loopback, on one etcd, and sets
# OURS, UPSTREAM and the administrator's TOKEN. If OURS is set already, it starts nothing.
set -uo pipefail
root=$(cd "$(dirname "$(readlink -f "$0")")/../.." && pwd)
port=${PORT:-31800} apiserver=${KUBE_APISERVER:-} dir=$(mktemp -d /tmp/kapell-two-servers.XXXX) pids=()
finish() { for pid in "${pids[@]}"; do kill -9 "$pid" 2>/dev/null; done; wait 2>/dev/null; rm -rf "$dir"; }
trap finish EXIT
. "$root/eng/build.sh"

two_servers() {
  [ -z "${OURS:-}" ] || return 0
  for tool in etcd openssl curl; do command -v $tool >/dev/null || { echo "skip needs $tool"; exit 0; }; done
  [ -x "$apiserver" ] || { echo "skip needs KUBE_APISERVER=PATH, a kube-apiserver of upstream's"; exit 0; }
  find_program || exit 1
  cd "$dir" || exit 1
  TOKEN=secret-token OURS=https://127.0.0.1:$((port + 1)) UPSTREAM=https://127.0.0.1:$((port + 2))
  openssl genrsa -out sa.key 2048 2>/dev/null && openssl rsa -in sa.key -pubout -out sa.pub 2>/dev/null
  echo "$TOKEN,admin,admin,\"system:masters\"" >tokens
  for account in tenant viewer named patcher watcher nobody; do echo "$account,$account,$account"; done >>tokens
  echo "node,system:node:a,node,system:nodes" >>tokens
  etcd --data-dir data --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" --listen-peer-urls "http://127.0.0.1:$((port + 3))" \
    --initial-advertise-peer-urls "http://127.0.0.1:$((port + 3))" --initial-cluster "default=http://127.0.0.1:$((port + 3))" >etcd.log 2>&1 & pids+=($!)
  serve() { # NAME PORT PROGRAM...
    local name=$1 at=$2; shift 2
    "$@" --etcd-servers="http://127.0.0.1:$port" --etcd-prefix="/$name" --service-account-key-file=sa.pub --service-account-signing-key-file=sa.key \
      --service-account-issuer=https://kubernetes.default.svc --service-cluster-ip-range=10.0.0.0/16 --cert-dir="certs-$name" --secure-port="$at" \
      --bind-address=127.0.0.1 --advertise-address=192.0.2.1 --authorization-mode=Node,RBAC --token-auth-file=tokens --disable-admission-plugins=ServiceAccount >"$name.log" 2>&1 & pids+=($!)
  }
  serve ours $((port + 1)) "$program" apiserver
  serve upstream $((port + 2)) "$apiserver"
  for name in ours upstream; do
    url=$OURS; [ $name = ours ] || url=$UPSTREAM
    for _ in $(seq 600); do curl -sk --max-time 2 -H "Authorization: Bearer $TOKEN" "$url/api/v1/namespaces/default" | grep -q '"Active"' && continue 2; sleep 0.2; done
    echo "not ok $name is not ready"; tail -5 "$name.log"; exit 1
  done
}
