# The one wait of the shell tests, and the conditions on a command's output and exit code.

# within SECONDS COMMAND...: repeats the command, in this shell, until it succeeds. After the deadline it prints the command's last output,
# leaves that in `last_output`, and fails. The pause is three times what the attempt took or a quarter of the wait so far, from 0.3 to 2 s,
# because attempts compete for CPU with the system under test.
within() {
  local wait_start=$SECONDS wait_deadline=$((SECONDS + $1)) wait_log wait_began wait_tenths wait_quarter; shift
  wait_log=$(mktemp)
  until wait_began=${EPOCHREALTIME/[.,]/}; "$@" >"$wait_log" 2>&1; do
    if [ $SECONDS -ge $wait_deadline ]; then
      last_output=$(<"$wait_log"); rm -f "$wait_log"
      echo "$last_output"
      return 1
    fi
    wait_tenths=$((3 * (${EPOCHREALTIME/[.,]/} - wait_began) / 100000))
    wait_quarter=$((10 * (SECONDS - wait_start) / 4))
    wait_tenths=$((wait_tenths < wait_quarter ? wait_quarter : wait_tenths))
    wait_tenths=$((wait_tenths < 3 ? 3 : wait_tenths > 20 ? 20 : wait_tenths))
    sleep $((wait_tenths / 10)).$((wait_tenths % 10))
  done
  rm -f "$wait_log"
}

# output_matches PATTERN COMMAND...: the command succeeds, and its output matches the extended regular expression.
output_matches() {
  local actual_output
  actual_output=$(exits 0 "${@:2}" 2>&1) && grep -qE -- "$1" <<<"$actual_output" && return
  printf '%s\nwanted: %s\n' "$actual_output" "$1"
  return 1
}

# output_lacks PATTERN COMMAND...: the command succeeds and prints something, but nothing that matches.
output_lacks() {
  local actual_output
  actual_output=$(exits 0 "${@:2}" 2>&1) && [ -n "$actual_output" ] && ! grep -qE -- "$1" <<<"$actual_output" && return
  printf '%s\nwanted output without: %s\n' "$actual_output" "$1"
  return 1
}

# exits CODES COMMAND...: succeeds if the exit code matches, such as 1 or '0|1'. A check that expects a failure puts this, or `fails`,
# before its command: want "a missing pod" NotFound exits 1 kubectl get pod none
exits() {
  local actual_code=0
  "${@:2}" || actual_code=$?
  [[ $actual_code =~ ^($1)$ ]] || { echo "exit code $actual_code instead of $1" >&2; return 1; }
}

# fails COMMAND...: succeeds if the command fails by itself. Codes from 124 on stand for a timeout, a missing program or a signal.
fails() { exits '[1-9][0-9]?' "$@"; }
