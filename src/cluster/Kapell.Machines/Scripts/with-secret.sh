#!/bin/sh
# Runs a command with the variable that standard input gives as NAME=VALUE, so that no command line shows it.
read -r secret
[ -z "$secret" ] || export "${secret?}"
exec "$@"
