# The one wait of the shell tests.

# within SECONDS COMMAND...: repeats the command, in this shell, until it succeeds. After the deadline it prints the command's last output,
# leaves that in `last_output`, and fails. The pause is three times what the attempt took, from 0.3 to 2 s, because attempts compete for CPU
# with the system under test.
within() {
  local wait_deadline=$((SECONDS + $1)) wait_log wait_began wait_tenths; shift
  wait_log=$(mktemp)
  until wait_began=${EPOCHREALTIME/[.,]/}; "$@" >"$wait_log" 2>&1; do
    if [ $SECONDS -ge $wait_deadline ]; then
      last_output=$(<"$wait_log"); rm -f "$wait_log"
      echo "$last_output"
      return 1
    fi
    wait_tenths=$((3 * (${EPOCHREALTIME/[.,]/} - wait_began) / 100000))
    wait_tenths=$((wait_tenths < 3 ? 3 : wait_tenths > 20 ? 20 : wait_tenths))
    sleep $((wait_tenths / 10)).$((wait_tenths % 10))
  done
  rm -f "$wait_log"
}

# output_matches PATTERN COMMAND...: succeeds if the command's output matches the extended regular expression, whatever its exit code.
output_matches() {
  local actual_output
  actual_output=$("${@:2}" 2>&1)
  grep -qE -- "$1" <<<"$actual_output" || { printf '%s\nwanted: %s\n' "$actual_output" "$1"; return 1; }
}
