using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A developer's machine: its own network without a way out, and its own processes, mounts, home and clusters.</summary>
internal sealed class Workstation : IAsyncDisposable
{
    private const string Boot = """
        set -e
        mkdir -p /var/lib/kapell /var/lib/cni "$0/lib/images" "$0/home"
        cp "$1"/{pause,busybox,nginx}.tar "$0/lib/images"
        chmod 755 "$0" "$0"/bin/*
        mount --bind "$0/lib" /var/lib/kapell
        mount -t tmpfs tmpfs /var/lib/cni
        mount -t tmpfs -o mode=755 workstation /run
        mkdir /run/netns; mount --bind /run/netns /run/netns
        ip link set lo up
        echo booted
        while :; do sleep 100000 & wait; done
        """;

    private static readonly TimeSpan ScriptMax = TimeSpan.FromMinutes(15);
    private readonly TestFolder _folder = new();
    private readonly TestProcess _machine;

    private Workstation()
    {
        _folder.Write("bin/kapell", $"#!/bin/sh\n[ \"$1\" != up ] || set -- \"$@\" --offline\nexec '{Programs.Kapell}' \"$@\"\n");
        _folder.Write("bin/sudo", "#!/bin/sh\ncase $1 in -*) shift;; esac\nexec \"$@\"\n");
        _machine = TestProcess.Start("unshare", ["--net", "--mount", "--pid",
            "--fork", "--kill-child", "--mount-proc", "bash", "-c", Boot, _folder.Path, Programs.ImagesFolder]);
    }

    public static async Task<Workstation> StartAsync()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess && Programs.OnPath("skopeo") is not null, "needs root and skopeo");
        if (!File.Exists(Path.Combine(Programs.ImagesFolder, "nginx.tar")))
        {
            await TestProcess.RunAsync(ScriptMax, Programs.Kapell, "images", "build", "--dir", Programs.ImagesFolder);
        }

        Workstation station = new();
        await station._machine.UntilAsync(() => Task.FromResult(station._machine.Output.Contains("booted", StringComparison.Ordinal)));
        return station;
    }

    /// <summary>Runs a script in the home folder, and returns its output and errors.</summary>
    public async Task<string> RunAsync(string script, int exitCode = 0)
    {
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
        string spaces = $"/proc/{_machine.Id}/ns";
        await using TestProcess shell = TestProcess.Start("nsenter",
            [$"--net={spaces}/net", $"--mount={spaces}/mnt", $"--pid={spaces}/pid_for_children", "bash", "-ec", "cd\n" + script],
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
        """);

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
