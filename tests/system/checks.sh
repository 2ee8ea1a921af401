# Check functions that print one line each, sourced by the system tests.
# shellcheck disable=SC2001,SC2015,SC2154 # sed indents each line; `|| { ...; }` is for either failure; the caller sets $kapell.
# shellcheck source=tests/system/wait.sh
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/wait.sh"
checks=0
ok() { checks=$((checks + 1)); echo "ok $checks $*"; }
bad() { checks=$((checks + 1)); echo "not ok $checks $*"; }
# check NAME COMMAND...: the command must succeed. want NAME PATTERN COMMAND...: it must succeed, and its output must match.
check() { local name=$1 out; shift; if out=$("$@" 2>&1); then ok "$name"; else bad "$name"; sed 's/^/      /' <<<"$out" | tail -5; fi; }
want() { local out; if out=$(output_matches "${@:2}"); then ok "$1"; else bad "$1"; sed 's/^/      /' <<<"$out" | tail -9; fi; }
# eventually NAME SECONDS COMMAND...: the command must succeed at last. SECONDS is what an idle machine needs at most; the deadline is twice
# that and a minute. A check of how long something takes measures the time itself.
eventually() {
  if within $((2 * $2 + 60)) "${@:3}" >/dev/null; then ok "$1"; return; fi
  bad "$1 (not in $((2 * $2 + 60)) s)"; tail -8 <<<"$last_output" | sed 's/^/      /'
}
# soon NAME SECONDS PATTERN COMMAND...: at last, the command must succeed and its output must match.
soon() { eventually "$1" "$2" output_matches "${@:3}"; }
# kubectl_waits NAME ARGUMENT...: kubectl's `wait` or `rollout status` must succeed. The deadline is generous, because a pod's pull and
# start take over six times as long while CI runs eight tests at once. A failure shows the unready pods and the last events.
kubectl_waits() {
  local out
  # --timeout does not cover kubectl's first requests.
  if out=$(timeout 500 kubectl "${@:2}" --timeout=8m 2>&1); then ok "$1"; return; fi
  bad "$1"
  {
    tail -1 <<<"$out"
    kubectl get pods --all-namespaces --no-headers --request-timeout=10s 2>&1 | grep -vE ' ([0-9]+)/\1 | Completed ' | paste -sd'|'
    kubectl get events --all-namespaces --no-headers --request-timeout=10s --sort-by=.lastTimestamp 2>&1 | tail -4
  } | tr -s ' ' | sed 's/^/      /'
}
# says TEXT COMMAND...: the command succeeds and prints the text. refuses TEXT COMMAND...: it fails and prints the text.
says() { local text=$1 out; shift; out=$("$@" 2>&1) && [[ $out == *"$text"* ]] || { echo "$out"; return 1; }; }
refuses() { local text=$1 out; shift; out=$("$@" 2>&1) && { echo "it did not refuse: $out"; return 1; }; [[ $out == *"$text"* ]] || { echo "$out"; return 1; }; }
# shop_images DIR: builds the images of examples/shop with $kapell, and prints one line: ok, not ok, or skip without Debian's packages.
shop_images() { example_images shop "$1"; }
# example_images EXAMPLE FOLDER: builds an example's images, unless the folder has those of the same example and the same builder.
example_images() {
  local out stamp=$2/.$1.built
  state() { { find "examples/$1" src/cluster/Kapell.Node/Images -type f ! -path '*/bin/*' ! -path '*/obj/*' -print0 | sort -z | xargs -0 cat
    stat -c '%n %s %Y' "$2/docker.io_$1_"*; } 2>&1 | sha256sum; }
  if [ "$(cat "$stamp" 2>/dev/null)" = "$(state "$@")" ]; then ok "images from Debian packages"; return; fi
  if out=$(KAPELL=$kapell "examples/$1/images" --dir "$2" 2>&1); then state "$@" >"$stamp"; ok "images from Debian packages"; return; fi
  if grep -qiE "temporary failure|unable to fetch|could not resolve" <<<"$out"; then echo "skip 1 no Debian packages can be fetched"
  else bad "images from Debian packages"; tail -15 <<<"$out"; fi
  return 1
}
# Applies the manifests on standard input.
apply() { kubectl apply -f - >/dev/null || bad "apply"; }
field() { kubectl get "$1" "$2" -o jsonpath="{$3}"; }
# not_found KIND NAME: the API server says that the object does not exist.
not_found() { output_matches "NotFound.*\"$2\" not found" exits 1 kubectl get "$@"; }
