using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

// Creates a ConfigMap and lists the ConfigMaps of its namespace.
// KUBECONFIG=... dotnet run
string file = Environment.GetEnvironmentVariable("KUBECONFIG") ?? "/var/lib/kapell/kubeconfig";
using KubeClient client = new(Kubeconfig.LoadRestConfig(file), TimeProvider.System);
using CancellationTokenSource late = new(TimeSpan.FromSeconds(20));

JsonObject greeting = new()
{
    ["apiVersion"] = "v1",
    ["kind"] = "ConfigMap",
    ["metadata"] = new JsonObject { ["generateName"] = "greeting-" },
    ["data"] = new JsonObject { ["text"] = "hello" },
};
KubeObject made = await client.CreateAsync(Resources.ConfigMaps, "default", greeting, late.Token);
Console.WriteLine($"made {made.Name}");
foreach (KubeObject one in (await client.ListAsync(Resources.ConfigMaps, "default", late.Token)).Items)
{
    Console.WriteLine($"listed {one.Name}");
}
