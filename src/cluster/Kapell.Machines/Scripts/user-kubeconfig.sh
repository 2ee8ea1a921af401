#!/bin/sh
# Writes a kubeconfig and its certificates as the user who called sudo. SudoKubeconfig.cs sets the variables.
set -e; umask 077
mkdir -p "$FOLDER"; cd "$FOLDER"
[ -e made-by-kapell ] || [ -z "$(ls -A)" ] || { echo "$FOLDER holds files that kapell did not write" >&2; exit 1; }
: >made-by-kapell
put() { printf '%s' "$2" >"$1.new"; mv -f "$1.new" "$1"; }
put ca.crt "$CA"; put admin.key "$KEY"; put admin.crt "$CERTIFICATE"
[ -e config ] || put config "$CONFIG"
[ -z "$IS_USUAL" ] || [ -e ../config ] || [ -L ../config ] || (set -C; printf '%s' "$CONFIG" >../config)
