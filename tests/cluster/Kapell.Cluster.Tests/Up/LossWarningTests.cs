using System.Text;
using Kapell.Hosting.Decisions;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class LossWarningTests : IAsyncLifetime
{
    private readonly LoopbackServer _server = new();

    public async ValueTask InitializeAsync() => await _server.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task An_older_definition_and_a_write_without_the_kept_fields_are_warned_of()
    {
        const string Definition = "apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.a.example";
        Task<string> DefineAsync(string fields) => ApplyAsync(Definition, $$"""
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: sites.a.example}
            spec:
              group: a.example
              scope: Cluster
              names: {kind: Site, plural: sites}
              versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: { {{fields}} } } } }]
            """);
        Task<string> WriteAsync(string annotations) => ApplyAsync("apis/a.example/v1/sites/a",
            $"apiVersion: a.example/v1\nkind: Site\nmetadata: {{name: a, annotations: {{{annotations}}}}}");
        Assert.Empty(await DefineAsync("size: {type: string}, kind: {type: string}"));
        Assert.Empty(await DefineAsync("size: {type: string}, color: {type: string}"));
        Assert.Matches("lose these fields.*: v1 .color", await DefineAsync("size: {type: string}"));

        await Wait.ForAsync(() => WriteAsync("conversion.kapell.io/v2: kept"), static answer => answer.Length == 0);
        Assert.Empty(await WriteAsync("conversion.kapell.io/v2: kept, a: b"));
        Assert.Matches("drops the fields.*: conversion.kapell.io/v2", await WriteAsync("a: b"));
    }

    [Fact]
    public async Task A_writable_hostPath_is_warned_of_once_a_node_is_a_pod()
    {
        Task<string> DeployAsync() => ApplyAsync("apis/apps/v1/namespaces/default/deployments/db", """
            apiVersion: apps/v1
            kind: Deployment
            metadata: {name: db}
            spec:
              selector: {matchLabels: {a: b}}
              template:
                metadata: {labels: {a: b}}
                spec:
                  volumes: [{name: rows, hostPath: {path: /rows}}, {name: zone, hostPath: {path: /etc}}]
                  containers:
                  - {name: a, image: a, volumeMounts: [{name: rows, mountPath: /a}, {name: zone, mountPath: /b, readOnly: true}]}
            """);
        Assert.Empty(await DeployAsync());
        await ApplyAsync("api/v1/nodes/a", $"apiVersion: v1\nkind: Node\nmetadata: {{name: a, labels: {{{TenantObjects.NodeLabel}: a}}}}");
        Assert.Matches("PersistentVolumeClaim: rows\"$", await Wait.ForAsync(DeployAsync, static answer => answer.Length > 0));
    }

    /// <returns>The warnings, or the body of a refusal.</returns>
    private async Task<string> ApplyAsync(string path, string yaml)
    {
        using HttpRequestMessage request = new(HttpMethod.Patch, new Uri(_server.Client.Config.Server, path + "?fieldManager=test"))
        {
            Content = new StringContent(yaml, Encoding.UTF8, "application/apply-patch+yaml"),
        };
        using HttpResponseMessage answer = await _server.Client.SendAsync(request, TestContext.Current.CancellationToken);
        return answer.IsSuccessStatusCode ? $"{answer.Headers.Warning}" : await answer.Content.ReadAsStringAsync();
    }
}
