using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Api;

/// <summary>The two API servers that the tests of the API share. They start at their first use, where a test can still skip.</summary>
public sealed class Servers : IAsyncDisposable
{
    private const string DeviceGates = "--feature-gates=DRAPartitionableDevices=true,DRADeviceBindingConditions=true"; // on in 1.37
    private readonly Dictionary<string, JsonObject> _documents = [];
    private ControlPlane? _ours;
    private ControlPlane? _upstream;

    internal ApiClient Ours => _ours!.Client;

    internal ApiClient Upstream => _upstream!.Client;

    public async ValueTask DisposeAsync()
    {
        await (_ours?.DisposeAsync() ?? default);
        await (_upstream?.DisposeAsync() ?? default);
    }

    internal async Task StartAsync()
    {
        _ours ??= await ControlPlane.StartAsync(Side.Kapell);
        _upstream ??= await ControlPlane.StartAsync(Side.Upstream, new ControlPlaneOptions { ApiServer = [DeviceGates] });
    }

    internal async Task<(T Ours, T Upstream)> BothAsync<T>(Func<ApiClient, Task<T>> ask)
    {
        T[] results = await Task.WhenAll(ask(Ours), ask(Upstream));
        return (results[0], results[1]);
    }

    /// <summary>Creates an object on both servers, unless it exists.</summary>
    internal async Task EnsureAsync(string collection, string name, JsonObject? content = null)
    {
        JsonObject body = content ?? [];
        body.ObjectOrNew("metadata")["name"] = name;
        (Answer ours, Answer upstream) = await BothAsync(client => client.SendAsync("POST", collection, body));
        Assert.True(ours.Code is 201 or 409 && upstream.Code == ours.Code, $"{collection}/{name}: {ours}; upstream: {upstream}");
    }

    /// <summary>Returns the group versions that upstream serves, without those that tests have defined.</summary>
    internal async Task<IReadOnlyList<string>> ApiVersionsAsync() =>
    [
        "v1",
        .. (await DocumentAsync("/apis")).Items("groups").SelectMany(static group => group.Items("versions"))
            .Select(static version => version.Text("groupVersion"))
            .Where(static version => !version.Contains("example.org", StringComparison.Ordinal)),
    ];

    internal async Task<IReadOnlyList<JsonObject>> ResourcesAsync(string apiVersion) =>
        [.. (await DocumentAsync(ApiClient.PathOf(apiVersion))).Items("resources")];

    internal async Task<JsonObject> SchemasAsync(string apiVersion) =>
        (await DocumentAsync("/openapi/v3" + ApiClient.PathOf(apiVersion))).Object("components", "schemas")!;

    /// <summary>Returns the chosen samples of the kinds that upstream serves. Each kind gets a namespace of its own.</summary>
    internal async Task<IReadOnlyList<Subject>> SubjectsAsync()
    {
        List<Subject> subjects = [];
        IReadOnlyList<string> served = await ApiVersionsAsync();
        JsonObject[] samples = [.. Samples.Read(), .. Samples.Read("more-objects.yaml")];
        foreach ((int index, JsonObject sample) in samples.GroupBy(static s => s.Text("kind")).SelectMany(static kind => kind.Index()))
        {
            (string apiVersion, string kind) = (sample.Text("apiVersion"), sample.Text("kind"));
            string name = $"{kind}-{index + 1}";
            IReadOnlyList<JsonObject> resources = served.Contains(apiVersion) ? await ResourcesAsync(apiVersion) : [];
            if (!Seeds.Includes(name) || !resources.Any(resource => resource.Text("kind") == kind))
            {
                continue;
            }

            string space = sample.Object("metadata")?["namespace"].AsText() ?? kind.ToLowerInvariant();
            await EnsureAsync("/api/v1/namespaces", space);
            foreach (string account in kind == "Pod" ? (string[])["default", "a"] : [])
            {
                await EnsureAsync($"/api/v1/namespaces/{space}/serviceaccounts", account);
            }

            subjects.Add(Subject.Of(name, space, sample, resources, await SchemasAsync(apiVersion)));
        }

        return subjects;
    }

    /// <summary>Reads a document of upstream's discovery or OpenAPI, which appears a moment after its definition.</summary>
    private async Task<JsonObject> DocumentAsync(string path)
    {
        if (!_documents.TryGetValue(path, out JsonObject? document))
        {
            document = (await Wait.ForAsync(() => Upstream.GetAsync(path), static answer => answer.IsSuccess)).Body;
            _documents[path] = document;
        }

        return document;
    }
}
