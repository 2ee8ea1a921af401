# Shell functions for ./kapell, ./native and the scripts in tests/: find an up-to-date kapell program, and build with a progress timer. The
# script that sources this file sets `root` to the repository's folder.
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1

# is_current PROGRAM STAMP: succeeds if PROGRAM exists and no source file is newer than STAMP.
is_current() {
  [ -x "$1" ] && [ -f "$2" ] &&
    [ -z "$(find "$root/src" "$root/tools" "$root"/Directory.* "$root/global.json" "$root/.editorconfig" -newer "$2" \
      -not -path '*/bin/*' -not -path '*/obj/*' -type f -print -quit)" ]
}

# Sets `program` to KAPELL_PROGRAM if that is set, else to the native program if it is up to date, else to the Release build, which is
# rebuilt first when a source file has changed.
find_program() {
  program=${KAPELL_PROGRAM:-}
  [ -z "$program" ] || return 0
  program=$root/artifacts/kapell
  ! is_current "$program" "$program.stamp" || return 0
  program=$root/src/Kapell/bin/Release/net10.0/kapell
  local stamp=$root/src/Kapell/obj/kapell.stamp
  is_current "$program" "$stamp" || compile "$stamp" building built build "$root/src/Kapell/Kapell.csproj"
}

# roomy COMMAND...: runs a build. With 12 GB of free memory, its compilers collect garbage rarely: by default that is a quarter of their time.
roomy() {
  if awk '/^MemAvailable:/ { free = $2 } END { exit free < 12000000 }' /proc/meminfo 2>/dev/null && [ "$(nproc)" -le 8 ]; then
    DOTNET_GCgen0size=10000000 DOTNET_gcConcurrent=0 DOTNET_GCDynamicAdaptationMode=0 "$@" # hexadecimal: 256 MiB for each processor
  else
    "$@"
  fi
}

# compile STAMP DOING DONE DOTNET-ARGUMENTS: runs dotnet and reports progress on stderr (a timer on a terminal, else a line at the start and
# the end). STAMP gets the build's start time. On failure it prints the output and returns 1.
# Analyzers are off, because they would double the time; ./test runs them. All projects share one compiler server, whatever the environment
# says.
compile() {
  local stamp=$1 doing=$2 done=$3 started log ticker
  shift 3
  command -v dotnet >/dev/null || { echo "kapell: the .NET 10 SDK (dotnet) is not on PATH; install it from https://dot.net" >&2; return 1; }
  started=$(date +%s) log=$(mktemp)
  if [ -t 2 ]; then
    ( while sleep 1; do printf '\rkapell: %s ... %s s' "$doing" $(($(date +%s) - started)) >&2; done ) & ticker=$!
  else
    echo "kapell: $doing ..." >&2; sleep infinity & ticker=$!
  fi
  touch "$log.stamp"
  # NuGet's audit asks the package source for known vulnerabilities, and fails without a network.
  if ! roomy dotnet "$@" -c Release -v q --nologo -clp:ErrorsOnly -p:RunAnalyzers=false -p:UseSharedCompilation=true -p:NuGetAudit=false >"$log" 2>&1; then
    kill $ticker; wait $ticker 2>/dev/null || true
    clear_line; echo 'kapell: the build failed:' >&2; cat "$log" >&2; rm -f "$log" "$log.stamp"; return 1
  fi
  kill $ticker; wait $ticker 2>/dev/null || true
  mkdir -p "$(dirname "$stamp")"; mv "$log.stamp" "$stamp"; rm -f "$log"
  clear_line; echo "kapell: $done in $(($(date +%s) - started)) s" >&2
}

# Erases the progress timer from the terminal's line.
clear_line() { [ ! -t 2 ] || printf '\r\033[K' >&2; }
