#!/bin/sh
# Runs a command in a folder, or in the present one if that folder cannot be created.
# shellcheck disable=SC2164
mkdir -p "$1" && cd "$1"
shift
exec "$@"
