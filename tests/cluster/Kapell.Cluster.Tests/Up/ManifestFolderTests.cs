using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Machinery;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ManifestFolderTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-apply-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task A_change_is_applied_though_it_keeps_the_size_and_time_of_its_file()
    {
        CancellationToken cancel = TestContext.Current.CancellationToken;
        await using TestCluster cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, cancel);
        using KubeClient client = cluster.CreateClient();
        ManifestFolder manifests = new(_folder, () => cluster.CreateClient(), TimeProvider.System);
        string file = Path.Combine(_folder, "a.YAML");
        foreach (string value in (string[])["one", "two"])
        {
            await File.WriteAllTextAsync(file, $"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\ndata: {{k: {value}}}", cancel);
            File.SetLastWriteTimeUtc(file, DateTime.UnixEpoch);
            await manifests.ApplyAsync(cancel);
            KubeObject stored = await client.GetAsync(Resources.ConfigMaps, new ObjectKey("default", "a"), cancel);
            Assert.Equal(value, stored.Root.Get("data").Text("k"));
        }
    }
}
