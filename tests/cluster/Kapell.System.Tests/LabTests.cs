using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary><c>kapell lab</c>: stores for an ordinary user, and machines for root.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class LabTests : IAsyncLifetime
{
    private const string Lab = "exec \"$KAPELL\" lab";
    private const string Unanswered = "deadline exceeded|timed out";
    private readonly TestFolder _home = new();
    private readonly Shell _host = new("env");
    private readonly Shell _user;

    public LabTests()
    {
        string[] account = Environment.IsPrivilegedProcess ? ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] : [];
        _user = new Shell([.. account, "env", $"XDG_STATE_HOME={_home.Path}", $"HOME={_home.Path}", $"KAPELL={Programs.Kapell}"]);
    }

    public async ValueTask InitializeAsync()
    {
        if (Environment.IsPrivilegedProcess)
        {
            await TestProcess.RunAsync("chown", "nobody", _home.Path);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (string name in ((string[])["lab", "other"]).Where(name => Directory.Exists(FolderOf(name))))
        {
            await using TestProcess down = _user.Start($"{Lab} down --name {name}");
            await down.ExitCodeAsync();
        }

        _home.Dispose();
    }

    [Fact]
    public async Task A_store_is_partitioned_healed_and_removed()
    {
        Programs.Require("etcdctl");
        await _user.SaysAsync("2 may still fail", $"{Lab} up --members 5");
        await _user.RefusesAsync("is up already", $"{Lab} up");
        await _user.SaysAsync("a and b are cut off", $"{Lab} cut a,b");
        await _user.RefusesAsync(Unanswered, $"{Lab} exec a etcdctl put x 1");
        await _user.UntilAsync("^OK", $"{Lab} exec c etcdctl put x 2");
        await _user.RefusesAsync(Unanswered, $"{Lab} exec b etcdctl get x");
        await _user.UntilAsync("none may still fail", $"{Lab} status");
        await _user.RunAsync($"{Lab} heal");
        await _user.UntilAsync("^2$", $"{Lab} exec a etcdctl get x");

        await _user.SaysAsync("frozen", $"{Lab} freeze b");
        await _user.SaysAsync("is killed", $"{Lab} kill c");
        await _user.UntilAsync("^OK", $"{Lab} exec a etcdctl put x 3");
        await _user.UntilAsync("none may still fail", $"{Lab} status");
        await _user.RunAsync($"{Lab} wake b");
        await _user.RunAsync($"{Lab} start c");
        await _user.UntilAsync("^3$", $"{Lab} exec c etcdctl get x");
        await _user.SaysAsync(@"ETCDCTL_ENDPOINTS='http://127.0.0.1:\d+,http", $"{Lab} env");

        await _user.SaysAsync("1 of 1", $"{Lab} up --name other --members 1");
        await _user.RunAsync($"{Lab} down --name other");
        await IsGoneAsync("other");
        await _user.UntilAsync("\"mayFail\": 2", $"{Lab} status --output json");

        string keeper = File.ReadAllText(Path.Combine(FolderOf("lab"), "keeper.pid")).Split(' ')[0];
        await _user.RunAsync($"kill -KILL {keeper}");
        await _user.UntilRefusesAsync("was killed", $"{Lab} status");
        await _user.SaysAsync("what was left of it is removed", $"{Lab} up --members 1");
        await _user.RunAsync($"{Lab} down");
        await IsGoneAsync("lab");
    }

    [Fact]
    public async Task An_interrupted_start_leaves_nothing()
    {
        await using TestProcess up = _user.Start($"{Lab} up --members 3");
        await up.UntilAsync(() => Task.FromResult(up.Output.Contains("are starting", StringComparison.Ordinal)));
        await up.StopAsync();
        Assert.Contains("nothing is left", up.Output, StringComparison.Ordinal);
        await IsGoneAsync("lab");
    }

    [Fact]
    public async Task Machines_are_confined_take_faults_and_leave_nothing()
    {
        const string Network = "ip -o address | sort; ip route; cat /proc/sys/net/ipv4/ip_forward";
        const string CallServer = "curl -sSk --max-time 2 -o /dev/null https://10.9.0.1:6443/";
        const string Unreachable = @"^curl: \((7|28)\)";
        await using MachineLab lab = new();
        string before = await _host.RunAsync(Network);
        Assert.Matches("node1 +running +Ready", await lab.UpAsync(nodes: 1, "--memory", "1G"));
        Shell node = lab.On("node1");
        Assert.Equal("node1\n", await node.RunAsync("hostname"));
        await node.SaysAsync("^1073741824$", "cat /sys/fs/cgroup/memory/memory.limit_in_bytes || cat /sys/fs/cgroup/memory.max");
        await node.RefusesAsync("Read-only", "touch /usr/written");
        await node.RefusesAsync(Unreachable, "curl -sS --max-time 2 http://192.0.2.1/");

        await node.UntilAsync(CallServer);
        await lab.LabAsync("cut", "node1");
        await node.RefusesAsync(Unreachable, CallServer);
        await lab.LabAsync("heal");
        await node.UntilAsync(CallServer);
        Assert.Matches("is full", await lab.LabAsync("fill", "node1"));
        await node.RefusesAsync("No space|I/O error", "head -c 99999 /dev/zero >/var/lib/kapell/more");
        await lab.LabAsync("heal");
        Assert.Matches("1h0m0s ahead", await lab.LabAsync("clock", "node1", "+1h"));
        await lab.LabAsync("kill", "node1");
        await lab.LabAsync("start", "node1");

        await lab.LabAsync("down");
        Assert.False(Directory.Exists($"/var/lib/kapell-lab/{lab.Name}"));
        string things = await _host.RunAsync("echo /sys/fs/cgroup/* /sys/fs/cgroup/*/*; cat /proc/mounts; losetup --all; ps axww");
        Assert.DoesNotContain(lab.Name, things, StringComparison.Ordinal);
        Assert.Equal(before, await _host.RunAsync(Network));
    }

    private string FolderOf(string lab) => _home.PathOf($"kapell-lab/{lab}/");

    private async Task IsGoneAsync(string lab)
    {
        Assert.False(Directory.Exists(FolderOf(lab)));
        Assert.DoesNotContain(FolderOf(lab), await _host.RunAsync("ps axww"), StringComparison.Ordinal);
    }
}
