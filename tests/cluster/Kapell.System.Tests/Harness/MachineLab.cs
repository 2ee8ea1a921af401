using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A cluster on the machines of <c>kapell lab</c>, which have their own networks, disks and real containers.</summary>
internal sealed class MachineLab : IAsyncDisposable
{
    /// <summary>The flags with which <c>up</c> and <c>join</c> start on a machine.</summary>
    public const string StartFlags = "--detach --offline --install=false --images /run/lab/images";

    /// <summary>The command by which a machine loses its containers and its data folder.</summary>
    public const string Wipe = "kapell down --now; find /var/lib/kapell -mindepth 1 -delete; test ! -e /var/lib/kapell/conf";

    private static readonly TimeSpan CommandMax = 3 * Wait.Deadline;

    /// <summary>
    /// Starts <c>kapell lab</c> without the system's CAs, which its offline machines have no use for. .NET would parse them all in each
    /// process, for a quarter of the CPU time of a server's start. The scripts and <see cref="Workstation"/> keep them.
    /// </summary>
    private static readonly string[] Lab = ["env", "SSL_CERT_FILE=/dev/null/none", "SSL_CERT_DIR=/dev/null/none", Programs.Kapell, "lab"];

    private static readonly bool IsUnified = File.Exists("/sys/fs/cgroup/cgroup.controllers");
    private readonly HashSet<string> _used = [];

    public MachineLab()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Programs.Require("kubectl", "containerd", "nft", "curl", "nsenter", "mkfs.ext4");
    }

    public string Name { get; } = $"test-{Guid.NewGuid().ToString()[..8]}";

    private string WeightFile =>
        IsUnified ? $"/sys/fs/cgroup/kapell-lab-{Name}/cpu.weight" : $"/sys/fs/cgroup/cpu/kapell-lab-{Name}/cpu.shares";

    public Shell On(string machine)
    {
        lock (_used)
        {
            _used.Add(machine);
        }

        return new Shell([.. Lab, "exec", "--name", Name, machine]);
    }

    /// <summary>A shell on a machine whose kubectl uses another kubeconfig there.</summary>
    public Shell WithKubeconfig(string machine, string file) =>
        new([.. Lab, "exec", "--name", Name, machine, "env", $"KUBECONFIG={file}"]);

    /// <summary>Runs a command of <c>kapell lab</c>, which must succeed.</summary>
    public Task<string> LabAsync(string verb, params string[] arguments) =>
        TestProcess.RunAsync(RunLimit.Shorten(CommandMax), Lab[0], [.. Lab[1..], verb, "--name", Name, .. arguments]);

    /// <summary>Starts the machines <c>server</c>, <c>node1</c> and so on.</summary>
    public Task<string> UpAsync(int nodes, params string[] flags) =>
        LabAsync("up", [$"--nodes={nodes}", "--images", Programs.ImagesFolder, .. flags]);

    /// <summary>Starts a lab, and restarts its server with further flags of <c>kapell up</c>.</summary>
    public async Task StartAsync(string images, string flags, int nodes = 0)
    {
        await LabAsync("up", $"--nodes={nodes}", "--images", images);
        await RunAsync("kapell down --keep-containers");
        await RunAsync($"kapell up {StartFlags} {flags}");
    }

    /// <summary>Runs a shell command on the server, and returns its standard output. The command must succeed.</summary>
    /// <param name="arguments">The values of <c>$1</c>, <c>$2</c> and so on.</param>
    public Task<string> RunAsync(string command, params string[] arguments) => On("server").RunAsync(command, arguments);

    /// <summary>Repeats a shell command on the server until it succeeds, and prints the text.</summary>
    public Task UntilAsync(string text, string command) => On("server").UntilAsync(Regex.Escape(text), command);

    /// <summary>Returns the administrator's current credentials, for a client in this process.</summary>
    public async Task<RestConfig> CredentialsAsync() =>
        Kubeconfig.LoadRestConfig(Regex.Match(await LabAsync("env"), "KUBECONFIG='(.*)'").Groups[1].Value);

    /// <summary>Gives the lab the CPU weight of several processes. With that of one, its servers starve beside other tests.</summary>
    public void SetWeight(int processes) => File.WriteAllText(WeightFile, $"{processes * (IsUnified ? 100 : 1024)}");

    /// <summary>Awaits the lab's start, and sets the weight as soon as its control group exists.</summary>
    public async Task WithWeightAsync(int processes, Task starting)
    {
        await Wait.UntilAsync(() => starting.IsCompleted || File.Exists(WeightFile), within: CommandMax);
        if (!starting.IsFaulted)
        {
            SetWeight(processes);
        }

        await starting;
    }

    /// <summary>Copies a program or another file onto a machine, which does not see this machine's /tmp.</summary>
    public Task InstallAsync(string program, string machine, string path) => new Shell("env").RunAsync(
        """cat "$5" | "$1" lab exec --name "$2" "$3" sh -c 'cat >$0.new && chmod 755 $0.new && mv $0.new $0' "$4" """,
        Programs.Kapell, Name, machine, path, program);

    /// <summary>Packs files of a machine's data folder into a tar archive on this machine. They may change meanwhile.</summary>
    /// <param name="files">Arguments for tar, whose exit code for a changed file is 1.</param>
    public Task ArchiveAsync(string machine, string files, string archive) => new Shell("env").RunAsync(
        """ "$1" lab exec --name "$2" "$3" sh -c "$4" >"$5" """,
        Programs.Kapell, Name, machine, $"tar c --sparse -C /var/lib/kapell {files} || [ $? = 1 ]", archive);

    /// <summary>Signals the kapell process of a machine, and waits for its end. Its containers keep running.</summary>
    public async Task SignalAsync(string machine, string signal)
    {
        string process = (await On(machine).RunAsync("head -1 /var/lib/kapell/kapell.pid")).Trim();
        await On(machine).RunAsync($"kill -{signal} {process}");
        await On(machine).UntilAsync($"! kill -0 {process}");
    }

    public async ValueTask DisposeAsync()
    {
        try
        {
            await KeepLogsAsync();
        }
        finally
        {
            // After a failed start there may be no lab. An assertion here would hide that failure.
            await using TestProcess down = TestProcess.Start(Programs.Kapell, ["lab", "down", "--name", Name]);
            if (await down.ExitCodeAsync(CommandMax) != 0)
            {
                TestContext.Current.TestOutputHelper?.WriteLine(down.Tail);
            }
        }
    }

    private async Task KeepLogsAsync()
    {
        foreach (string machine in _used.ToArray())
        {
            await using TestProcess copy = On(machine).Start("tail -n 5000 /var/lib/kapell/log/*.log");
            await copy.ExitCodeAsync();
            TestContext.Current.TestOutputHelper?.WriteLine($"the logs of {machine} are in {copy.LogFile}");
        }
    }
}
