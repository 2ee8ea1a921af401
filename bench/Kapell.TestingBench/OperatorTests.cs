using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Microsoft.Extensions.Logging.Abstractions;
using Operator;

namespace Kapell.TestingBench;

/// <summary>The measured operator tests, the same on every cluster. They need no built-in controller, because envtest has none.</summary>
internal static class OperatorTests
{
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <summary>Installs the CRD and starts the operator. Each test creates a Website, awaits its status, and deletes it.</summary>
    public static async Task RunAsync(KubeClient client, IEnumerable<int> tests)
    {
        using CancellationTokenSource stop = new(TimeSpan.FromMinutes(10));
        byte[] definition = await File.ReadAllBytesAsync(Path.Combine(AppContext.BaseDirectory, "websites.yaml"));
        await client.ApplyAsync(Definitions, YamlToJson.ConvertAll(definition)[0]!.AsObject(), "bench");
        await UntilAsync(async () => (await client.GetAsync(Definitions, new ObjectKey("", "websites.example.com"), stop.Token)).Status
            .Items("conditions").Any(static c => c.Text("type") == "Established" && c.Text("status") == "True"), stop.Token);
        await UntilAsync(async () => (await client.ListAsync(Resources.Namespaces, "", stop.Token)).Items
            .Count(static n => n.Name is "default" or "kube-public") == 2, stop.Token);
        Task running = new WebsiteOperator(client, TimeProvider.System, NullLoggerFactory.Instance).RunAsync(stop.Token);
        foreach (int test in tests)
        {
            await OneAsync(client, new ObjectKey("default", $"site-{test}"), stop.Token);
        }

        await stop.CancelAsync();
        await running;
    }

    public static async Task UntilAsync(Func<Task<bool>> holds, CancellationToken cancellation)
    {
        while (!await holds())
        {
            await Task.Delay(20, cancellation);
        }
    }

    private static async Task OneAsync(KubeClient client, ObjectKey key, CancellationToken cancellation)
    {
        await client.CreateAsync(WebsiteOperator.Websites, key.Namespace, new JsonObject
        {
            ["apiVersion"] = "example.com/v1", ["kind"] = "Website", ["metadata"] = new JsonObject { ["name"] = key.Name },
            ["spec"] = new JsonObject { ["image"] = "nginx" },
        }, cancellation);
        await UntilAsync(async () => (await client.GetAsync(WebsiteOperator.Websites, key, cancellation)).Status.Has("ready"),
            cancellation);
        await client.GetAsync(Resources.Deployments, key, cancellation);
        await client.DeleteAsync(WebsiteOperator.Websites, key, DeleteOptions.None, cancellation);
        await UntilAsync(async () => (await client.ListAsync(WebsiteOperator.Websites, "", cancellation)).Items.Count == 0, cancellation);
    }
}
