using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Node.Runtime;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

[SupportedOSPlatform("linux")]
public sealed class KubeletLinkTests : IDisposable
{
    private const string Usual = "var/lib/kubelet";
    private readonly TestFolder _root = new();
    private readonly KubeletLink _link;

    public KubeletLinkTests()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "needs Linux");
        _link = new KubeletLink(Make("ours"), _root.Path);
        Make(Usual + "/pods/old");
    }

    private bool ShowsOldPod => Directory.Exists(_root.PathOf(Usual + "/pods/old"));

    public void Dispose() => _root.Dispose();

    [Fact]
    public void The_folder_of_another_kubelet_moves_aside_once_that_has_stopped_and_comes_back()
    {
        using (Socket other = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified))
        {
            other.Bind(new UnixDomainSocketEndPoint(Make(Usual + "/device-plugins") + "/kubelet.sock"));
            other.Listen();
            Assert.Contains("another kubelet runs", _link.Ensure(), StringComparison.Ordinal);
        }

        Assert.Contains("before-kapell", _link.Ensure(), StringComparison.Ordinal);
        Assert.False(ShowsOldPod);
        File.Delete(_root.PathOf(Usual)); // as the uninstaller of k3s does
        Assert.Null(_link.Ensure());
        Assert.Null(_link.Problem());
        _link.Remove();
        Assert.True(ShowsOldPod);
    }

    [Theory]
    [InlineData(Usual + "/seccomp", "holds seccomp")]
    [InlineData(Usual + ".before-kapell", "cannot be renamed")]
    [InlineData("etc/systemd/system/multi-user.target.wants/k3s.service", "k3s is enabled")]
    public void A_folder_that_may_be_needed_stays_with_the_reason(string path, string reason)
    {
        Make(path);
        Assert.Contains(reason, _link.Ensure(), StringComparison.Ordinal);
        Assert.True(ShowsOldPod);
        _link.Remove();
        Assert.True(ShowsOldPod);
    }

    [Fact]
    public void An_installed_kubelet_cannot_start_while_the_link_exists()
    {
        string dropIns = _root.Write("etc/systemd/system/k3s.service", "") + ".d";
        _link.Ensure();
        Assert.Contains("AssertPathIsSymbolicLink=!/var/lib/kubelet", File.ReadAllLines(Assert.Single(Directory.GetFiles(dropIns))));
        _link.Remove();
        Assert.Empty(Directory.GetFiles(dropIns));
    }

    private string Make(string folder) => Directory.CreateDirectory(_root.PathOf(folder)).FullName;
}
