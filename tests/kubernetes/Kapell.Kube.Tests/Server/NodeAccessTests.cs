using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that a kubelet's certificate gives access only to the objects of its own node.</summary>
public sealed class NodeAccessTests
{
    private const string Slices = "/apis/resource.k8s.io/v1/resourceslices";
    private static readonly (string, string)[] Node = [("Impersonate-User", "system:node:n"), ("Impersonate-Group", "system:nodes")];
    private static readonly (string, string)[] Other = [("Impersonate-User", "system:node:other"), ("Impersonate-Group", "system:nodes")];

    [Theory]
    [InlineData("/api/v1/persistentvolumes/v")]
    [InlineData("/apis/storage.k8s.io/v1/volumeattachments/a")]
    [InlineData("/apis/storage.k8s.io/v1/csinodes/n")]
    [InlineData("/api/v1/namespaces/default/secrets/s")]
    [InlineData(Slices + "/x")]
    [InlineData(Slices + "?fieldSelector=spec.nodeName%3Dn")]
    public async Task A_node_reads_what_belongs_to_it(string path)
    {
        await using TestServer server = await StartAsync();
        // Retry until the server's caches have the objects.
        await server.Until(() => server.Get(path, Node), static a => Task.FromResult(a.Code == 200));
        (await server.Get(path, Other)).Is(403);
    }

    [Theory]
    [InlineData("/api/v1/persistentvolumes")]
    [InlineData("/apis/storage.k8s.io/v1/volumeattachments")]
    [InlineData("/apis/storage.k8s.io/v1/csinodes")]
    [InlineData(Slices)]
    public async Task A_node_cannot_list_the_objects_of_all_nodes(string path)
    {
        await using TestServer server = await StartAsync();
        (await server.Get(path, Node)).Is(403);
    }

    [Fact]
    public async Task Slices_are_made_and_deleted_by_their_own_node()
    {
        await using TestServer server = await StartAsync();
        const string Slice = """{"metadata":{"name":"y"},"spec":{"driver":"d.example.com","nodeName":"n","pool":{"name":"p","generation":1,"resourceSliceCount":1}}}""";
        Assert.Contains("can only create ResourceSlice with the same NodeName as the requesting node",
            (await server.Post(Slices, Slice, Other)).Is(403).Message, StringComparison.Ordinal);
        (await server.Post(Slices, Slice, Node)).Is(201);
        (await server.Send("DELETE", Slices + "/y", "", Other)).Is(403);
        (await server.Send("DELETE", Slices + "?fieldSelector=spec.nodeName%3Dother", "", Node)).Is(403);
        await server.Until(() => server.Send("DELETE", Slices + "/y", "", Node), static a => Task.FromResult(a.Code == 200));
    }

    /// <summary>Starts a server with a pod on node n, its claim, a volume with a secret, and one object of each other kind.</summary>
    private static async Task<TestServer> StartAsync()
    {
        TestServer server = await TestServer.StartAsync(static o => o with { EnableAdmissionPlugins = ["NodeRestriction"] });
        async Task Add(string path, string body) => (await server.Post(path, body)).Is(201);
        await Add("/api/v1/nodes", """{"metadata":{"name":"n"}}""");
        await Add("/api/v1/namespaces/default/secrets", """{"metadata":{"name":"s"}}""");
        await Add("/api/v1/namespaces/default/persistentvolumeclaims",
            """{"metadata":{"name":"c"},"spec":{"accessModes":["ReadWriteOnce"],"volumeName":"v","resources":{"requests":{"storage":"1"}}}}""");
        await Add("/api/v1/persistentvolumes", """
            {"metadata":{"name":"v"},"spec":{"accessModes":["ReadWriteOnce"],"capacity":{"storage":"1"},"claimRef":{"namespace":"default","name":"c"},
             "csi":{"driver":"d.example.com","volumeHandle":"h","nodeStageSecretRef":{"namespace":"default","name":"s"}}}}
            """);
        await Add("/apis/storage.k8s.io/v1/volumeattachments",
            """{"metadata":{"name":"a"},"spec":{"attacher":"d.example.com","nodeName":"n","source":{"persistentVolumeName":"v"}}}""");
        await Add("/apis/storage.k8s.io/v1/csinodes", """{"metadata":{"name":"n"},"spec":{"drivers":[]}}""");
        await Add(Slices, """{"metadata":{"name":"x"},"spec":{"driver":"d.example.com","nodeName":"n","pool":{"name":"q","generation":1,"resourceSliceCount":1}}}""");
        await Add("/api/v1/namespaces/default/pods", """
            {"metadata":{"name":"p"},"spec":{"nodeName":"n","containers":[{"name":"c","image":"i"}],"volumes":[{"name":"v","persistentVolumeClaim":{"claimName":"c"}}]}}
            """);
        return server;
    }
}
