using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class JoinOptionsTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-join-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void A_former_server_joins_under_the_name_that_its_volumes_are_tied_to()
    {
        ClusterLayout layout = new(_folder.FullName);
        Directory.CreateDirectory(layout.Conf);
        new KeptFlags(layout).Write(new Dictionary<string, string> { ["node-name"] = "three", ["consul"] = "true" });

        JoinOptions again = Parse("https://192.0.2.10:6443", "--token", "abcdef.0123456789abcdef", "--control-plane", "--ca-hash",
            "sha256:" + new string('0', 64));

        Assert.Equal("three", again.Cluster.NodeName);
    }

    [Fact]
    public void A_start_without_an_invitation_reuses_the_previous_flags()
    {
        JoinOptions first = Parse("https://192.0.2.10:6443", "--token", "abcdef.0123456789abcdef", "--node-name=two", "--offline",
            "--kubelet-port", "11250");
        Assert.Equal(new Uri("https://192.0.2.10:6443"), first.Request?.Server);
        new JoinedFile(new ClusterLayout(_folder.FullName)).Write(
            new ClusterFacts("https://192.0.2.10:6443", "",
                new NodeSettings { ClusterCidr = "10.244.0.0/16", ServiceCidr = "10.96.0.0/12", Disabled = [], SeccompDefault = false }),
                first.Flags);

        JoinOptions again = Parse("--kubelet-port=11251");
        Assert.Null(again.Request);
        Assert.Equal(("two", true, 11251), (again.Cluster.NodeName, again.Cluster.Offline, again.Cluster.KubeletPort));
        Assert.DoesNotContain("token", again.Flags.Keys);
    }

    [Fact]
    public void The_token_is_masked_in_both_spellings_of_its_flag() =>
        Assert.Equal(["--token", "***", "--token=***", "--node-name=xa.b"],
            TokenArgument.Masked(["--token", "a.b", "--token=a.b", "--node-name=xa.b"], "a.b"));

    [Theory]
    [InlineData("--token is missing", "https://192.0.2.10:6443")]
    [InlineData("\"192.0.2.10:6443\" is not the https URL of a cluster", "192.0.2.10:6443", "--token", "a.b")]
    [InlineData("the cluster's address is missing", "--token", "abcdef.0123456789abcdef")]
    [InlineData("\"node1\": this is not an IP address", "--node-ip", "node1")]
    public void Invalid_arguments_are_refused_with_the_reason(string reason, params string[] args) =>
    Assert.Contains(reason, Assert.Throws<FlagException>(() => Parse(args)).Message, StringComparison.Ordinal);

    [Fact]
    public void Rules_that_an_older_version_left_are_found_by_their_cluster()
    {
        const string Rules = """
            -P POSTROUTING ACCEPT
            -A POSTROUTING -m comment --comment "CNI portfwd requiring masquerade" -j CNI-HOSTPORT-MASQ
            -A POSTROUTING -s 10.244.0.2/32 -m comment --comment "name: \"kapell-0123abcd\" id: \"77\"" -j CNI-aaaa
            -A POSTROUTING -s 10.245.0.2/32 -m comment --comment "name: \"kapell-89abcdef\" id: \"78\"" -j CNI-bbbb
            """;
        Assert.Equal(["CNI-aaaa"], OldMasquerade.Chains(Rules, "0123abcd"));
    }

    // Parse returns null only for --help, which no test passes.
    private JoinOptions Parse(params string[] args) => JoinOptions.Parse([.. args, "--data-dir", _folder.FullName], TextWriter.Null)!;
}
