# Shell functions for ./kapell, ./native and the scripts in tests/: find an up-to-date kapell program, and build with a progress timer. The
# script that sources this file sets `root` to the repository's folder.
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1

# Programs that the tests build from committed sources, for all clones and worktrees of this user.
test_cache=${XDG_CACHE_HOME:-${HOME:-$root/artifacts}/.cache}/kapell-tests

# committed_key PATH...: prints a digest of these sources, the version's tags and the tools. Fails unless the sources are those of HEAD.
committed_key() {
  local changes
  [ -e .git ] && changes=$(git status --porcelain -- "$@") && [ -z "$changes" ] &&
    { git ls-tree HEAD -- "$@" && git tag --merged && dotnet --version && uname -m; } | sha256sum | cut -c1-32
}

# is_current PROGRAM STAMP: succeeds if PROGRAM exists and no source file is newer than STAMP.
is_current() {
  [ -x "$1" ] && [ -f "$2" ] &&
    [ -z "$(find "$root/src" "$root/tools" "$root"/Directory.* "$root/global.json" "$root/.editorconfig" -newer "$2" \
      -not -path '*/bin/*' -not -path '*/obj/*' -type f -print -quit)" ]
}

# find_program: sets `program` to KAPELL_PROGRAM if that is set, else to the native program if it is up to date, else to the
# Release build, which is rebuilt first when a source file has changed. The function in `beside_build` runs meanwhile.
find_program() {
  program=${KAPELL_PROGRAM:-}
  [ -z "$program" ] || return 0
  program=$root/artifacts/kapell
  ! is_current "$program" "$program.stamp" || return 0
  program=$root/src/Kapell/bin/Release/net11.0/kapell
  local stamp=$root/src/Kapell/obj/kapell.stamp
  ! is_current "$program" "$stamp" || return 0
  local beside code=0
  "${beside_build:-true}" & beside=$!
  compile "$stamp" building built build "$root/src/Kapell/Kapell.csproj" || code=$?
  wait $beside
  return $code
}

# Compilers and tests live for minutes. Profiling for the JIT, optimizing each method after 30 calls, spinning idle threads, and mapping
# each page of new code twice cost them more than they bring. The numbers are hexadecimal.
short_lived=(DOTNET_TieredPGO=0 DOTNET_TC_CallCountThreshold=200 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0
  DOTNET_EnableWriteXorExecute=0)

# roomy COMMAND...: runs a build. With 12 GB of free memory, its compilers collect garbage rarely: by default that is a quarter of their time.
roomy() {
  if awk '/^MemAvailable:/ { free = $2 } END { exit free < 12000000 }' /proc/meminfo 2>/dev/null && [ "$(nproc)" -le 8 ]; then
    # 256 MiB for each processor
    env "${short_lived[@]}" DOTNET_GCgen0size=10000000 DOTNET_gcConcurrent=0 DOTNET_GCDynamicAdaptationMode=0 "$@"
  else
    env "${short_lived[@]}" "$@"
  fi
}

# progress LOG: prints how far the program's build is, by the lines "PROJECT -> FILE" of its log.
progress() {
  local all=("$root"/src/*/*/*.csproj) unused=("$root"/src/sdk/*/*.csproj) parts
  parts=$(grep -c ' -> .*/src/[^/]*/Kapell\.[^/]*/bin/' "$1") || true
  if grep -q '^ *Kapell -> ' "$1"; then echo "compiling to machine code"
  elif [ "$parts" -eq 0 ]; then echo "restoring packages"
  else echo "$parts of $((${#all[@]} - ${#unused[@]})) libraries"
  fi
}

# show_progress DOING STARTED LOG: until it is killed, or the script ends. A terminal gets one changing line, a file one each half minute.
show_progress() {
  local ticks=0
  [ -t 2 ] || echo "kapell: $1 ..." >&2
  while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null; do
    if [ -t 2 ]; then printf '\r\033[Kkapell: %s ... %s s, %s' "$1" $(($(date +%s) - $2)) "$(progress "$3")" >&2
    elif [ $((++ticks % 30)) -eq 0 ]; then echo "kapell: $1 ... $(progress "$3")" >&2
    fi
  done
}

# compile STAMP DOING DONE DOTNET-ARGUMENTS: runs dotnet and reports progress on stderr.
# STAMP gets the build's start time. On failure it prints the output and returns 1.
# Analyzers and the warnings about null are off, because they would more than double the time; ./test compiles again with them. All projects
# share one compiler server, whatever the environment says.
compile() {
  local stamp=$1 doing=$2 done=$3 started log ticker
  shift 3
  command -v dotnet >/dev/null || { echo "kapell: the .NET 11 SDK (dotnet) is not on PATH; install it from https://dot.net" >&2; return 1; }
  started=$(date +%s) log=$(mktemp)
  show_progress "$doing" "$started" "$log" >/dev/null & ticker=$!
  touch "$log.stamp"
  # NuGet's audit asks the package source for known vulnerabilities, and fails without a network.
  if ! roomy dotnet "$@" -c Release -v m --nologo -tl:off -clp:NoSummary -p:RunAnalyzers=false -p:Features=run-nullable-analysis=never \
    -p:UseSharedCompilation=true -p:NuGetAudit=false >"$log" 2>&1; then
    kill $ticker; wait $ticker 2>/dev/null || true
    clear_line; echo 'kapell: the build failed:' >&2; grep -vE '^ +(Restored |[^ ]+ -> )' "$log" >&2; rm -f "$log" "$log.stamp"; return 1
  fi
  kill $ticker; wait $ticker 2>/dev/null || true
  mkdir -p "$(dirname "$stamp")"; mv "$log.stamp" "$stamp"; rm -f "$log"
  clear_line; echo "kapell: $done in $(($(date +%s) - started)) s" >&2
}

# Erases the progress timer from the terminal's line.
clear_line() { [ ! -t 2 ] || printf '\r\033[K' >&2; }
