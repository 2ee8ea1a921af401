using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>The scripts that need an idle machine, a virtual one, or other projects' programs. Each skips without what it needs.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class ScriptSoakTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromHours(4);

    private static string ApiServerVariable => $"KUBE_APISERVER={Programs.Upstream("kube-apiserver")}";

    [Fact(Explicit = true)]
    public Task Twelve_test_clusters_start_in_a_cold_process() => RunAsync("cold clusters done", "tests/system/cold-clusters");

    [Fact(Explicit = true)]
    public Task The_cost_of_the_history_and_the_console() => RunAsync("seeing cost done", "tests/system/seeing-cost");

    [Fact(Explicit = true)]
    public async Task The_Debian_package_under_systemd()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Programs.Require("qemu-system-x86_64", "qemu-img", "mmdebstrap", "ssh");
        using TestFolder packages = new();
        await TestProcess.RunAsync(RunLimit.Shorten(Limit), Checkout.PathOf("package"), "deb", packages.Path);
        await RunAsync("systemd done", "tests/system/systemd", Assert.Single(Directory.GetFiles(packages.Path, "*.deb")));
    }

    [Fact(Explicit = true)]
    public async Task The_manual_becomes_a_site_whose_search_knows_pages_and_types()
    {
        await TestProcess.RunAsync(RunLimit.Shorten(Limit), Checkout.PathOf("eng/site"));
        string index = File.ReadAllText(Checkout.PathOf("artifacts/site/index.json"));
        Assert.Contains("docs/cluster/backups.html", index, StringComparison.Ordinal);
        Assert.Contains("api/Kapell.Testing.TestCluster.html", index, StringComparison.Ordinal);
    }

    [Fact(Explicit = true)]
    public Task Upstreams_API_server_on_our_store() => RunAsync(@"\d+ passed|skip ", "env", ApiServerVariable, "tests/upstream/apiserver");

    [Fact(Explicit = true)]
    public Task No_path_gives_more_than_upstreams() => RunAsync(@"ok \d+ requests|skip ", "env", ApiServerVariable, "tests/upstream/paths");

    [Fact(Explicit = true)]
    public Task Upstreams_tests_of_the_storage_layer() => RunAsync(
        "ok registry/generic/registry|skip ",
        "tests/upstream/apiserver-storage",
        Variable("KAPELL_GOCODE", "the unpacked sources of golang-k8s-apiserver-dev"));

    [Fact(Explicit = true)]
    public Task Backups_in_a_real_bucket() => RunAsync("bucket done", "tests/upstream/bucket");

    [Fact(Explicit = true)]
    public Task Other_projects_clients_of_etcd() => RunAsync("etcd clients done", "tests/upstream/etcd-clients");

    [Fact(Explicit = true)]
    public Task The_end_to_end_tests_of_etcd() => RunAsync("etcd 3.4:|skip (needs root|could not install)", "tests/upstream/etcd-e2e");

    [Fact(Explicit = true)]
    public Task The_Gateway_API_with_its_own_definitions() => RunAsync(
        "ok the cases", "tests/upstream/gateway", Variable("KAPELL_GATEWAY_DEFINITIONS", "standard-install.yaml of the Gateway API"));

    [Theory(Explicit = true)]
    [InlineData("ours")]
    [InlineData("swap")]
    [InlineData("eviction")]
    public Task Kubeadm(string part) => RunAsync("kubeadm done", "tests/upstream/kubeadm", part);

    private static string Variable(string name, string meaning)
    {
        string? path = Environment.GetEnvironmentVariable(name);
        Assert.SkipWhen(string.IsNullOrEmpty(path), $"needs {name}, the path of {meaning}");
        return Path.GetFullPath(path);
    }

    private static Task RunAsync(string ending, string program, params string[] arguments) =>
        new Script(ending, program, arguments) { Limit = Limit }.RunAsync();
}
