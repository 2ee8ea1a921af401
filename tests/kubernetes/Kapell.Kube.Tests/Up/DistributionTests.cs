using Kapell.Cluster.DataFolder;
using Kapell.Network.Proxy;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Kube.Tests.Up;

/// <summary>Tests behavior that differs between Linux distributions.</summary>
public sealed class DistributionTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-machine-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("ID=debian", "apt-get install -y --no-install-recommends iproute2 conntrack")]
    [InlineData("PRETTY_NAME=\"Ubuntu 24.04.1 LTS\"\nID=ubuntu\nID_LIKE=debian\n",
        "apt-get install -y --no-install-recommends iproute2 conntrack")]
    [InlineData("NAME=\"Fedora Linux\"\nID=fedora\nVERSION_ID=43\n", "dnf install -y iproute conntrack-tools")]
    [InlineData("ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n", "dnf install -y iproute conntrack-tools")]
    [InlineData("ID=\"opensuse-tumbleweed\"\nID_LIKE=\"opensuse suse\"\n", "zypper install -y iproute2 conntrack-tools")]
    [InlineData("ID=arch\n", "pacman -S --needed iproute2 conntrack-tools")]
    public void Advice_names_the_machines_own_package_manager(string release, string command) =>
        Assert.Equal(command, Distribution.Of(release).CommandFor(["iproute2", "conntrack"]));

    [Theory]
    [InlineData("nameserver 127.0.0.53\noptions edns0 trust-ad\n", true)]
    [InlineData("nameserver 192.0.2.1\n", false)]
    [InlineData("nameserver 127.0.0.53\nnameserver 192.0.2.1\n", false)]
    [InlineData("", false)]
    public void Pods_get_the_upstream_servers_of_systemd_resolved(string settings, bool behind)
    {
        string file = Write("resolv.conf", settings), servers = Write("servers", "nameserver 192.0.2.1\n");
        Assert.Equal(behind ? servers : file, MachinePaths.ResolverFile(file, servers));
        File.Delete(servers);
        Assert.Equal(file, MachinePaths.ResolverFile(file, servers));
    }

    [Theory]
    [InlineData("cpuset cpu io memory pids\n", true)]
    [InlineData("cpuset cpu io pids\n", false)]
    public void A_kernel_without_memory_limits_is_named_with_the_option_that_it_needs(string controllers, bool isThere)
    {
        Write("cgroup.controllers", controllers);
        string settings = Write("cmdline.txt", "console=tty1");
        string? fault = MemoryController.Fault(_folder, settings);
        Assert.Equal(isThere, fault is null);
        Assert.Contains(isThere ? "" : $"cgroup_enable=memory to the line in {settings}", fault ?? "", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("libc6 (>= 2.34), libssl3 (>= 3.0.0), zlib1g, iproute2, nginx-common (<< 1.22.2)", "libc6 libssl3 zlib1g")]
    [InlineData("libc6 (>= 2.38), libssl3t64 (>= 3.0.0), zlib1g (>= 1:1.1.4), iproute2, libc6", "libc6 libssl3t64 zlib1g")]
    public void Libraries_have_the_names_of_the_release(string depends, string names) =>
        Assert.Equal(names.Split(' '), DebianPackages.Libraries($"Package: nginx\nDepends: {depends}\nDescription: x\n"));

    [Fact]
    public void The_machines_own_containerd_keeps_its_NRI_socket() =>
    Assert.Contains("[plugins.\"io.containerd.nri.v1.nri\"]\n  disable = true\n",
        new ContainerdConfig(new ClusterLayout(_folder), new NodePrograms("containerd", "runc", "/usr/lib/cni"), new RuntimeSettings())
            .Toml(), StringComparison.Ordinal);

    private string Write(string name, string text)
    {
        string file = Path.Combine(_folder, name);
        File.WriteAllText(file, text);
        return file;
    }

    [Theory]
    [InlineData("/usr/bin/crun", "hugetlb\n", true)]
    [InlineData("/usr/bin/crun", "\n", false)]
    [InlineData("/usr/bin/youki", "hugetlb\n", false)]
    public void Crun_gets_a_warning_where_both_versions_of_cgroups_have_controllers(string program, string controllers, bool warns)
    {
        RuntimeSettings settings = new() { Runtimes = [("fast", "io.containerd.runc.v2", program)] };
        Assert.Null(Crun.Fault(settings, _folder));
        Directory.CreateDirectory(Path.Combine(_folder, "unified"));
        Write("unified/cgroup.controllers", controllers);
        Assert.Equal(warns, Crun.Fault(settings, _folder) is not null);
    }
}
