using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class UpOptionsTests
{
    [Theory]
    [InlineData("Node1", "a lowercase RFC 1123 subdomain must consist of")]
    [InlineData("my_node", "a lowercase RFC 1123 subdomain must consist of")]
    [InlineData("n2345678901234567890123456789012345678901234567890123456789012.45", "must be no more than 63 characters")]
    public void An_invalid_node_name_is_refused_at_once(string name, string reason)
    {
        FlagException e = Assert.Throws<FlagException>(() => UpOptions.Parse(["--node-name", name], TextWriter.Null));
        Assert.Contains(reason, e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_next_start_knows_the_flags_of_the_last_one_and_a_flag_changes_them()
    {
        string folder = Directory.CreateTempSubdirectory("kapell-flags-").FullName;
        UpOptions Start(params string[] flags)
        {
            UpOptions options = UpOptions.Parse(["--data-dir", folder, .. flags], TextWriter.Null)!; // null only for --help
            Directory.CreateDirectory(Path.Combine(folder, "conf"));
            new KeptFlags(new ClusterLayout(folder)).Write(options.Cluster.KeptFlags); // as `kapell up` does once it is ready
            return options;
        }

        try
        {
            Start("--node-name=one", "--secure-port=7443", "--disable=ingress,dns", "--offline", "--ready-timeout=3s");
            UpOptions again = Start();
            Assert.Equal(("one", 7443, "ingress dns", true),
                (again.Cluster.NodeName, again.Cluster.SecurePort, string.Join(' ', again.Cluster.Disabled), again.Cluster.Offline));
            Assert.Equal(TimeSpan.FromSeconds(90), again.Cluster.ReadyTimeout);
            Assert.Contains("--secure-port=7443", again.TakenOver);
            Start("--secure-port=8443", "--offline=false", "--disable=");
            again = Start();
            Assert.Equal(("one", 8443, 0, false),
                (again.Cluster.NodeName, again.Cluster.SecurePort, again.Cluster.Disabled.Count, again.Cluster.Offline));
        }
        finally
        {
            Directory.Delete(folder, recursive: true);
        }
    }

    /// <summary>
    /// A data folder of an older release takes its node name from the kubelet's credentials, even if the host name has changed.
    /// </summary>
    [Fact]
    public void An_older_folder_keeps_its_node()
    {
        string folder = Directory.CreateTempSubdirectory("kapell-flags-").FullName;
        try
        {
            Directory.CreateDirectory(Path.Combine(folder, "conf"));
            File.WriteAllText(Path.Combine(folder, "conf", "kubelet.kubeconfig"),
                "contexts:\n- name: kapell\n  context:\n    user: system:node:old-name\nusers: []\n");
            Assert.Equal("old-name", UpOptions.Parse(["--data-dir", folder], TextWriter.Null)!.Cluster.NodeName);
            Assert.Equal("new", UpOptions.Parse(["--data-dir", folder, "--node-name=new"], TextWriter.Null)!.Cluster.NodeName);
        }
        finally
        {
            Directory.Delete(folder, recursive: true);
        }
    }

    [Fact]
    public void The_log_of_the_previous_start_is_kept()
    {
        string log = Path.GetTempFileName();
        try
        {
            File.WriteAllText(log, "apiserver ended: the disk is full\n");
            Assert.Equal(new FileInfo(log).Length, Detached.Begin(new("kapell", log)));
            Assert.Equal("apiserver ended: the disk is full\n", File.ReadAllText(log));
        }
        finally
        {
            File.Delete(log);
        }
    }

    [Fact]
    public async Task No_program_starts_without_a_saved_flag_that_it_does_not_know()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "needs Linux");
        using TestFolder folder = new();
        ClusterLayout layout = new(folder.Path);
        CancellationToken none = TestContext.Current.CancellationToken;
        folder.Write("conf/up.json", """{"flags": {"future-guard": "on"}}""");
        Assert.Contains("--future-guard",
            Assert.Throws<UpException>(() => UpOptions.Parse(["--data-dir", folder.Path], TextWriter.Null)).Why);

        folder.Write("conf/up.json", """{"flags": {"offline": "false", "ingress-addresses": "192.0.2.1"}}""");
        await DroppedFlags.RefuseAsync(Programs.Kapell, layout, none);
        Assert.Contains("--ingress-addresses",
            (await Assert.ThrowsAsync<UpException>(() => DroppedFlags.RefuseAsync("true", layout, none))).Why);
    }
}
