using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Development;

public sealed class IsolatedNodeTests
{
    [Fact]
    public void The_remedy_takes_ids_that_nobody_has_and_lifts_the_restriction_of_Ubuntu()
    {
        using TestFolder root = new();
        root.Write("etc/subuid", "anna:300000:1000\nbob:100000:65536\n# a comment\n");
        root.Write("etc/subgid", "ann:100000:65536\n");
        root.Write("proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1\n");
        root.Write("proc/sys/kernel/unprivileged_userns_clone", "1\n");

        Assert.Equal(
            ["echo ann:301000:65536 >>/etc/subuid", "sysctl kernel.apparmor_restrict_unprivileged_userns=0 >>/etc/sysctl.d/99-kapell.conf"],
            RootlessCheck.MissingForNamespace(root.Path, "ann").Select(static missing => missing.Command));
    }

    [Theory]
    [InlineData("apiserver-arg", "audit-policy-file=/home/a b/audit.yaml\nv=2", "/home/a b/audit.yaml")]
    [InlineData("registry-ca", "a.test:5000=/srv/a.crt,b.test=/srv/b.crt", "/srv/a.crt|/srv/b.crt")]
    [InlineData("worker-arg", "kubelet-arg=resolv-conf=/srv/resolv.conf@2", "/srv/resolv.conf")]
    [InlineData("registry-mirror", "docker.io=https://mirror.test/a/b", "")]
    [InlineData("kubelet-arg", "cgroup-root=/\na=/var/\nb=/sys/fs/cgroup", "")]
    [InlineData("mount", "/home/ann/site:/var/www", "")]
    public void A_node_shares_the_paths_that_a_setting_names(string name, string text, string paths) =>
        Assert.Equal(paths, string.Join('|', NodeShares.NamedBy([new SettingValue(name, text, "a test")])));

    [Fact]
    public void A_node_gets_a_file_with_a_relative_path_and_the_files_that_it_names()
    {
        using TestFolder root = new();
        string[] files = [root.Write("hook/ca.crt", "text"), root.Write("hook/config", "cluster: {certificate-authority: ca.crt}")];
        root.Write("hook/unrelated", "text");
        ComponentFlag flag = new("apiserver", "audit-webhook-config-file", Path.GetRelativePath(Environment.CurrentDirectory, files[1]));
        ClusterOptions options = new() { DataDir = root.PathOf("data"), NodeName = "a", Images = "", ComponentFlags = [flag] };

        IEnumerable<string> shared = NodeShares.Prepare(options, new Topology(0, static _ => []), "").Select(static s => s.Source);

        Assert.Equal(files, shared.Where(path => path.StartsWith(root.PathOf("hook"), StringComparison.Ordinal)));
    }

    [Fact]
    public void An_audit_log_in_the_home_folder_does_not_share_that_folder()
    {
        using TestFolder root = new();
        string home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);
        ComponentFlag flag = new("apiserver", "audit-log-path", home + "/audit.log");
        ClusterOptions options = new() { DataDir = root.PathOf("data"), NodeName = "a", Images = root.Path, ComponentFlags = [flag] };

        Assert.DoesNotContain((home, home), NodeShares.Prepare(options, new Topology(0, static _ => []), ""));
    }

    [Fact]
    public void Backups_go_to_the_host_and_a_log_that_stays_in_the_node_is_named()
    {
        using TestFolder root = new();
        string backups = root.PathOf("backups");
        ComponentFlag[] flags = [new("etcd", "backup-dir", backups), new("apiserver", "audit-log-path", "/tmp/audit.log")];
        ClusterOptions options = new() { DataDir = root.PathOf("data"), NodeName = "a", Images = root.Path, ComponentFlags = flags };

        Assert.Contains((backups, backups), NodeShares.Prepare(options, new Topology(0, static _ => []), ""));
        Assert.Contains("at /disk/tmp/audit.log", Assert.Single(NodeShares.Notes(options, "/disk")), StringComparison.Ordinal);
    }
}
