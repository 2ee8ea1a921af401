#!/bin/sh
# Runs a command as the root of a user namespace.
unset SUDO_USER
KAPELL_ROOTLESS=1 PATH="$PATH:/usr/sbin:/sbin" exec "$@"
