using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A developer's machine: its own network without a way out, and its own processes, mounts, home and clusters.</summary>
internal sealed class Workstation : IAsyncDisposable
{
    /// <summary>The users who can work at the machine. The developer has no privileges.</summary>
    public const string Root = "root", Developer = "kapell-developer";

    private const string Boot = """
        set -e
        mkdir -p /var/lib/kapell /var/lib/cni "$0/lib/images" "$0/home"
        cp "$1"/{pause,busybox,nginx}.tar "$0/lib/images"
        chmod 755 "$0" "$0"/bin/*
        mount --bind "$0/lib" /var/lib/kapell
        mount -t tmpfs tmpfs /var/lib/cni
        mount -t tmpfs -o mode=755 workstation /run
        mkdir /run/netns; mount --bind /run/netns /run/netns
        if [ "$2" != root ]; then
          # The account, its subordinate IDs and a desktop's TUN device exist only on this machine.
          mkdir "$0"/{etc,etc.work}; cp -L /etc/hosts "$0/etc"
          mount -t overlay overlay -o "lowerdir=/etc,upperdir=$0/etc,workdir=$0/etc.work" /etc
          echo "$2:x:4711:4711::$0/home:/bin/sh" >>/etc/passwd; echo "$2:x:4711:" >>/etc/group
          echo "$2:100000:65536" | tee /etc/subuid >/etc/subgid
          mount -t tmpfs -o mode=755 tmpfs /dev/net; mknod -m 666 /dev/net/tun c 10 200
          mkdir -p "$0"/{clusters,tmp,home/.local/share/kapell}; cp -r "$0/lib/images" "$0/home/.local/share/kapell"
          chown -R "$2:" "$0"/{clusters,tmp,home}
        fi
        ip link set lo up
        echo booted
        while :; do sleep 100000 & wait; done
        """;

    private static readonly TimeSpan ScriptMax = TimeSpan.FromMinutes(15);
    private readonly TestFolder _folder = new();
    private readonly TestProcess _machine;
    private readonly string _user;

    private Workstation(string user)
    {
        _user = user;
        _folder.Write("bin/kapell", $"""
            #!/bin/sh
            [ "$1" != up ] || set -- "$@" --offline
            [ ! -e ~/installed/kapell ] || exec ~/installed/kapell "$@" # a copy that an upgrade may replace
            exec '{Programs.Kapell}' "$@"
            """);
        _folder.Write("bin/sudo", "#!/bin/sh\ncase $1 in -*) shift;; esac\nexec \"$@\"\n");
        _machine = TestProcess.Start("unshare", ["--net", "--mount", "--pid",
            "--fork", "--kill-child", "--mount-proc", "bash", "-c", Boot, _folder.Path, Programs.ImagesFolder, user]);
    }

    public static async Task<Workstation> StartAsync(string user = Root)
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess && Programs.OnPath("skopeo") is not null, "needs root and skopeo");
        Programs.Require(user == Root ? [] : ["slirp4netns", "newuidmap"]);
        if (!File.Exists(Path.Combine(Programs.ImagesFolder, "nginx.tar")))
        {
            await TestProcess.RunAsync(ScriptMax, Programs.Kapell, "images", "build", "--dir", Programs.ImagesFolder);
        }

        Workstation station = new(user);
        await station._machine.UntilAsync(() => Task.FromResult(station._machine.Output.Contains("booted", StringComparison.Ordinal)));
        return station;
    }

    /// <summary>Runs a script in the home folder, and returns its output and errors.</summary>
    /// <param name="user">Null for the machine's own.</param>
    public async Task<string> RunAsync(string script, int exitCode = 0, string? user = null)
    {
        user ??= _user;
        Dictionary<string, string?> variables = new()
        {
            ["HOME"] = _folder.PathOf("home"),
            ["PATH"] = $"{_folder.PathOf("bin")}:{Environment.GetEnvironmentVariable("PATH")}:/usr/sbin:{Programs.UpstreamFolder}",
            ["KAPELL_CLUSTERS"] = _folder.PathOf("clusters"),
            ["KUBECONFIG"] = null,
            ["SUDO_USER"] = null,
            ["DOTNET_CLI_TELEMETRY_OPTOUT"] = "1",
            ["DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE"] = "1",
            ["DOTNET_GENERATE_ASPNET_CERTIFICATE"] = "false",
            ["DOTNET_NOLOGO"] = "1",
            ["TILT_DISABLE_ANALYTICS"] = "1",
        };
        string[] account = user == Root ? []
            : ["setpriv", $"--reuid={user}", $"--regid={(user == Developer ? user : "nogroup")}", "--clear-groups", "env", "-u",
                "NUGET_PACKAGES", "-u", "DOTNET_CLI_HOME", "TMPDIR=" + _folder.PathOf("tmp"), "XDG_RUNTIME_DIR=" + _folder.PathOf("tmp")];
        string spaces = $"/proc/{_machine.Id}/ns";
        await using TestProcess shell = TestProcess.Start("nsenter",
            [$"--net={spaces}/net", $"--mount={spaces}/mnt", $"--pid={spaces}/pid_for_children", .. account,
                "bash", "-ec", "cd\n" + script],
            variables);
        int code = await shell.ExitCodeAsync(ScriptMax);
        Assert.True(code == exitCode, $"{script}\nended with {code}: {shell.Tail}");
        return shell.Output.Trim();
    }

    /// <summary>Repeats a script until it succeeds, and prints this text.</summary>
    public Task UntilAsync(string script, string output) => Wait.ForAsync(() => RunAsync($"{script} || echo exit code $?"),
        said => said == output, within: TimeSpan.FromMinutes(5), what: $"{script} prints {output}");

    /// <summary>Lists everything that a cluster could leave behind.</summary>
    public Task<string> InventoryAsync() => RunAsync("""
        ip -br link; ip route show table all; nft list ruleset
        sed -n '/^workstation /,$p' /proc/mounts # the earlier ones are the host's
        cat /proc/[0-9]*/comm 2>/dev/null | grep -vx 'bash\|cat\|grep' || true
        find "$KAPELL_CLUSTERS" /run/kapell /run/netns /var/lib/cni/results /var/lib/kapell/pod-ranges -mindepth 1 ! -name lock 2>/dev/null || true
        ls -A --ignore=cache .kube; cat .kube/config
        find "$HOME/.." -uid +99999 -o -gid +99999
        """, user: Root);

    public async ValueTask DisposeAsync()
    {
        try
        {
            // Cgroups would outlive the machine.
            await RunAsync("""for f in "$KAPELL_CLUSTERS"/*/; do [ ! -d "$f" ] || kapell down --now --data-dir "${f%/}" || true; done""");
        }
        finally
        {
            await _machine.DisposeAsync();
            _folder.Dispose();
        }
    }
}
