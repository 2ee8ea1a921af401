#!/bin/sh
# Runs a command as soon as the starter closes its pipe, or exits in any way.
read -r _ <&3
exec "$@" 3<&- 4>&-
